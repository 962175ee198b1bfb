package api

import (
	"fmt"
	"time"

	"geomq/geo"
)

// Unlisted lists the clients that connected to a node in the last 24 h without being in its users file.
type Unlisted struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	// Refuses means that the node rejects unlisted clients.
	Refuses bool `json:"refuses"`
	// Harmless means that the node admits unlisted clients, and that its users file has no limits that they could bypass.
	Harmless bool `json:"harmless,omitempty"`
	// Unrestricted lists the users with full permissions at brokers, unless Harmless is set.
	Unrestricted []string `json:"unrestricted,omitempty"`
	// Came lists accepted clients and Refused lists rejected ones, both newest first.
	Came    []UnlistedClient `json:"came"`
	Refused []UnlistedClient `json:"refused"`
}

// UnlistedClient describes an unlisted client as it identified itself.
type UnlistedClient struct {
	// Address is the client's host, or that of its gateway.
	Address string `json:"address"`
	// Client is the connection name, User is the attempted user name, and Certificate is the subject of its
	// certificate.
	Client      string `json:"client,omitempty"`
	User        string `json:"user,omitempty"`
	Certificate string `json:"certificate,omitempty"`
	// Reason is why it was rejected.
	Reason string    `json:"reason,omitempty"`
	Last   time.Time `json:"last"`
}

// String describes c, including the reason.
func (c UnlistedClient) String() string {
	text := c.Address
	if c.Client != "" {
		text = fmt.Sprintf("%q from %s", c.Client, c.Address)
	}
	if c.User != "" {
		text += fmt.Sprintf(" as %q", c.User)
	}
	if c.Certificate != "" {
		text += fmt.Sprintf(" with certificate %q", c.Certificate)
	}
	if c.Reason != "" {
		text += fmt.Sprintf(" (%s)", c.Reason)
	}
	return text
}
