package group

import (
	"slices"

	"geomq/geo"
)

// Adoption tells every region to convert the durable consumers that an application created on the streams of one log
// into the group's consumers. It stays in the definition, because a node may be down when it is recorded.
type Adoption struct {
	Log geo.LogName `json:"log"`
	// Team owns the consumers, or is empty.
	Team string `json:"team,omitempty"`
	// Before excludes consumers that a team creates later, in nanoseconds since 1970. They do not
	// collide with the group's, because they are stored under another name.
	Before int64 `json:"before"`
	// Push has the configuration of one adopted push consumer for each deliver subject. A running application
	// stays subscribed to that subject.
	Push []*Client `json:"push,omitempty"`
}

// AdoptedPush returns the configurations of the adopted push consumers, except the one that became d.Client.
func (d *Definition) AdoptedPush() []*Client {
	if d.Adopt == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(d.Adopt.Push), func(c *Client) bool { return d.Client != nil && c.Created == d.Client.Created })
}
