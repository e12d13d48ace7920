package compatibility_test

import "github.com/quorumlock/redlock/redlock"

func (c *Client) MinHold(r Request, g *Grant) error { return c.lock(r, g, redlock.MinHold(r.Duration)) }
