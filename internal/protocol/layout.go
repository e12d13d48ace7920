package protocol

// Layout says how a client has arranged its nodes. Each node stores the layout of its first client in its epoch,
// and refuses clients with another (R8, R17).
type Layout struct {
	// N is the number of nodes in the node's own fleet.
	N int
	// Groups is the number of fleets over which the names are spread. It is at least 1.
	Groups int
	// Group is the number of the node's own fleet among those, counted from 0.
	Group int
}

// layoutRadix exceeds each of the numbers of a Layout.
const layoutRadix = 1000

// LayoutOf returns the layout of a client with these rules.
func LayoutOf(rules *Rules) Layout {
	return Layout{N: rules.N, Groups: max(rules.Groups, 1), Group: rules.Group}
}

// Code returns the layout as the one number that an epoch has for it. Without groups that is N. With groups the
// three numbers have three digits each, so that 4002003 stands for 4 groups, group 2 and 3 nodes.
func (l Layout) Code() int {
	if l.Groups <= 1 {
		return l.N
	}
	return (l.Groups*layoutRadix+l.Group)*layoutRadix + l.N
}

// ParseLayoutCode is the reverse of [Layout.Code].
func ParseLayoutCode(code int) Layout {
	groups := code / layoutRadix / layoutRadix
	if groups <= 1 {
		return Layout{N: code, Groups: 1}
	}
	return Layout{N: code % layoutRadix, Groups: groups, Group: code / layoutRadix % layoutRadix}
}
