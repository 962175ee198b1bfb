package machine

import "geomq/geo"

// Send is like Deliver for a consumer that takes no acknowledgements. The message is complete at once.
func (c *Cursor) Send(offset geo.Offset) {
	c.sequence++
	c.Pass(offset)
}

// AckThrough completes all messages up to an offset, including the exhausted ones.
func (c *Cursor) AckThrough(through geo.Offset) {
	for _, offset := range c.Below(through + 1) {
		c.Ack(offset)
	}
}
