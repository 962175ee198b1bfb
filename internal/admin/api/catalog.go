package api

import (
	"time"
)

// Retention limits each CommitLog of a log. A zero field is unlimited.
type Retention struct {
	MaxAgeSeconds float64 `json:"max_age_seconds,omitempty"`
	MaxBytes      uint64  `json:"max_bytes,omitempty"`
	MaxEntries    int64   `json:"max_entries,omitempty"`
}

// Connection is an application's connection to a broker.
type Connection struct {
	// Name is the name that the client gave it. User and Team are empty unless the users file lists the client.
	Name    string    `json:"name"`
	User    string    `json:"user"`
	Team    string    `json:"team"`
	Address string    `json:"address"`
	Library string    `json:"library"`
	Since   time.Time `json:"since"`
	// Sent and Received count the client's messages, including requests and acknowledgements.
	Sent     int64 `json:"sent"`
	Received int64 `json:"received"`
}

// ConnectionLister is an optional Backend interface that lists the clients of the node's broker.
type ConnectionLister interface{ Connections() ([]Connection, error) }
