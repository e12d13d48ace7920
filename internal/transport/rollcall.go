package transport

// rollCallState is what a hash slot remembers about its roll calls (R18).
type rollCallState struct{}
