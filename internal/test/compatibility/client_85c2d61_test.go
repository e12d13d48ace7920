package compatibility_test

import "github.com/quorumlock/redlock/groups"

// OpenGroups is Open for addresses with the option ?groups=.
func (c *Client) OpenGroups(s Settings, _ *Nothing) (err error) {
	c.lockers, err = groups.Open(s.URLs, c.options(s)...)
	return err
}
