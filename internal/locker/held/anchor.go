package held

// Anchor shows whether an application can still use a Locker. Everything that the application gets from the Locker
// refers to the Anchor, and nothing that the Locker keeps for itself does. So the Anchor can become garbage while the
// timers and goroutines of the Locker run.
type Anchor struct {
	// The runtime may put a small object without pointers into one block with others, and then frees only all together.
	_ *byte
}
