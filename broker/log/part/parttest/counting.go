package parttest

import (
	"geomq/broker/log/part"
	"geomq/geo"
)

// Counting is a Store that counts the subjects that it yields.
type Counting struct {
	part.Store
	Yielded int
}

// Subjects implements part.Store.
func (c *Counting) Subjects(r geo.Range, yield func(geo.Offset, string) bool) error {
	return c.Store.Subjects(r, func(offset geo.Offset, subject string) bool {
		c.Yielded++
		return yield(offset, subject)
	})
}
