package leader

import "time"

// Until returns the validity deadline of the term's lock.
func (t *Term) Until() time.Time { return t.lock().Until() }
