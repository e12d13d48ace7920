package protocol

import (
	"fmt"
	"reflect"
	"testing"
	"time"
)

// withAllFieldsSet returns a struct whose fields are all non-zero and, except for booleans, distinct.
func withAllFieldsSet[T any]() T {
	var typed T
	number := int64(1)
	for _, field := range reflect.ValueOf(&typed).Elem().Fields() {
		number++
		switch field.Kind() {
		case reflect.Bool:
			field.SetBool(true)
		case reflect.String:
			field.SetString(fmt.Sprint("text", number))
		case reflect.Uint64:
			field.SetUint(uint64(number))
		case reflect.Slice:
			field.Set(reflect.MakeSlice(field.Type(), int(number), int(number)))
		default:
			field.SetInt(number * int64(time.Millisecond))
		}
	}
	return typed
}

func assertReplyRoundTrip[T interface{ Reply() Reply }](t *testing.T, read func(*Reply) T) {
	t.Helper()
	var zero T
	for _, typed := range []T{zero, withAllFieldsSet[T]()} {
		reply := typed.Reply()
		if got := read(&reply); !reflect.DeepEqual(got, typed) {
			t.Errorf("%#v is decoded as %#v", typed, got)
		}
	}
}

// Converting a typed reply to the generic Reply and back must preserve every field.
func TestTypedRepliesRoundTrip(t *testing.T) {
	t.Parallel()
	assertReplyRoundTrip(t, EpochStatusOf)
	assertReplyRoundTrip(t, SurveyReplyOf)
}
