package leader

import "time"

// Until returns the end of the validity of the term's lock. No other candidate leads before that time.
func (t *Term) Until() time.Time { return t.lock.Until() }
