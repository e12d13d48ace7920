package goredis

// DropIdle implements driver.IdleDropper.
func (c *ownConnectionsClient) DropIdle() {
	c.pool.dropIdle()
	c.unpooledClients.dropIdle()
	if c.credentials != nil {
		c.credentials.close() // The next connection subscribes again.
	}
}
