package api

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"geomq/geo"
	"geomq/geo/group"
)

// ListDurables returns the clients' consumers in this region that match a query. The error wraps ErrElsewhere at a slave.
type ListDurables func(context.Context, DurableQuery) ([]Durable, error)

// AdoptGroupRequest converts the durable consumers of one name on the streams of a log, in all regions,
// to the group of that name.
type AdoptGroupRequest struct {
	Name string `json:"name"`
	// Log is required if several logs have such consumers.
	Log geo.LogName `json:"log,omitempty"`
	// Team is required if a team's user created them.
	Team string `json:"team,omitempty"`
	// New starts a new group at the end of the streams that have no such consumer in any region.
	New    bool `json:"new,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (AdoptGroupRequest) Verb() string { return "group adopt" }

// Dry implements Operation.
func (r AdoptGroupRequest) Dry() bool { return r.DryRun }

// In implements Operation: any region that has the log can execute it.
func (r AdoptGroupRequest) In() (geo.Region, error) {
	err := badGroup(group.CheckName(r.Name))
	if err == nil && r.Team != "" && group.CheckName(r.Team) != nil {
		err = badGroup(errors.New("the team's name may have only letters, digits, '_' and '-'"))
	}
	return "", err
}

// DurableQuery selects clients' durable consumers. An empty Log selects all logs.
type DurableQuery struct {
	Name, Team string
	Log        geo.LogName
}

// Durable is a durable consumer that a client has created on one region's copy of a stream.
type Durable struct {
	Region geo.Region `json:"region"`
	Stream string     `json:"stream"`
	// Topics are its filter subjects, intersected with the log's topics.
	Topics        geo.Topics      `json:"topics"`
	AckWait       time.Duration   `json:"ack_wait"` // in nanoseconds, like Backoff
	Backoff       []time.Duration `json:"backoff,omitempty"`
	MaxDeliver    int             `json:"max_deliver,omitempty"`
	MaxAckPending int             `json:"max_ack_pending"`
	// Config is the whole configuration in JetStream's format.
	Config  json.RawMessage `json:"config"`
	Created time.Time       `json:"created"`
	// DeliverSubject is empty for a pull consumer.
	DeliverSubject string `json:"deliver_subject,omitempty"`
	// Floor is the committed offset.
	Floor geo.Offset `json:"floor"`
	// InFlight is the number of delivered messages that are not acknowledged.
	InFlight int `json:"in_flight"`
	// Unsupported names the setting that a group cannot represent, or is empty.
	Unsupported string `json:"unsupported,omitempty"`
	// InPlace reports whether it can be converted without being deleted.
	InPlace bool `json:"in_place"`
	Paused  bool `json:"paused,omitempty"`
}

// DurableList is the response to a DurableQuery.
type DurableList struct {
	Durables []Durable `json:"durables"`
}

// DurableName says that a node hosts a client's durable consumer on a log with several origins.
type DurableName struct {
	Region geo.Region  `json:"region"`
	Node   string      `json:"node"`
	Log    geo.LogName `json:"log"`
	Team   string      `json:"team,omitempty"`
	Name   string      `json:"name"`
	// Replica is true for a consumer on another origin's stream.
	Replica bool `json:"replica,omitempty"`
}

// AdoptCommand returns the command that converts the consumer to a group.
func (d DurableName) AdoptCommand() string {
	command := "geomq group adopt " + d.Name + " --log " + string(d.Log)
	if d.Team != "" {
		command += " --team " + d.Team
	}
	return command
}

// SingleOriginDurables returns the durable consumers that receive only their own region's messages, once for each
// region and without Node. An application that uses the same name on a replica consumes each origin on purpose.
func (s *Status) SingleOriginDurables() (all []DurableName) {
	skip := map[DurableName]bool{}
	for _, d := range s.Durables {
		if d.Replica {
			d.Node, d.Replica = "", false
			skip[d] = true
		}
	}
	for _, d := range s.Durables {
		d.Node = ""
		if !d.Replica && !skip[d] {
			all = append(all, d)
			skip[d] = true
		}
	}
	return all
}
