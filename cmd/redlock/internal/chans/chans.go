// Package chans provides non-blocking channel operations. Job supervision uses them wherever a slow reader could
// otherwise delay a signal or the release of a lock.
package chans

// TrySend sends a value on a channel, or drops the value if the channel is full or nil.
func TrySend[T any](channel chan<- T, value T) {
	select {
	case channel <- value:
	default:
	}
}

// Drain discards the buffered values of a channel. The channel must have no other reader.
func Drain[T any](channel chan T) {
	for len(channel) > 0 {
		<-channel
	}
}
