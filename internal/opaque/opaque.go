// Package opaque lets a public struct hide its implementation from users, but not from the other packages of this
// module.
//
// The struct embeds a [Box] under an unexported alias:
//
//	type Lock struct{ handleBox }
//	type handleBox = opaque.Box[*held.Handle]
//
// The struct gains no exported field or method, and go doc shows no internal type. The unexported method of Box is
// promoted to the struct, and this package's functions use it to reach the implementation. Every call is type-checked
// at compile time.
package opaque

// Box holds the implementation of a public struct.
type Box[T any] struct{ impl T }

func (b *Box[T]) contents() *T { return &b.impl }

// Public is a pointer to a struct S that embeds a Box[T].
type Public[S, T any] interface {
	*S
	contents() *T
}

// Wrap returns a new S that holds impl.
func Wrap[S, T any, P Public[S, T]](impl T) P {
	p := P(new(S))
	*p.contents() = impl
	return p
}

// Pointer returns the address of the implementation inside p, or nil if p is nil.
func Pointer[S, T any, P Public[S, T]](p P) *T {
	if p == nil {
		return nil
	}
	return p.contents()
}

// Value returns the implementation inside p, or the zero T if p is nil. It copies the T, so use [Pointer] for an
// implementation that has mutable state and is not a pointer itself.
func Value[S, T any, P Public[S, T]](p P) T {
	if p == nil {
		var zero T
		return zero
	}
	return *p.contents()
}
