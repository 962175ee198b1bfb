package api

import (
	"time"
)

// Values of Member.Protocol.
const (
	ProtocolNATS     = "NATS"
	ProtocolRocketMQ = "RocketMQ"
)

// Member is a connection over which an application consumes a group.
type Member struct {
	Protocol string `json:"protocol"`
	// Name is the name of a NATS connection, or the ID of a RocketMQ client.
	Name string `json:"name"`
	// User and Team are empty unless the users file lists the client.
	User    string    `json:"user"`
	Team    string    `json:"team"`
	Address string    `json:"address"`
	Library string    `json:"library"`
	Since   time.Time `json:"since"`
}

// ListMembers lists the members of a group that are connected to the node.
type ListMembers func(group string) ([]Member, error)
