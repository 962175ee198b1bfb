// Package saved defines how a region is described in backups: the metadata that nodes report, and that a restore passes
// back to a broker.
//
// It omits keys, tokens and passwords, which a restore derives again. Region.Files does contain users' password hashes.
package saved

import (
	"encoding/json"
	"strings"
	"time"

	"geomq/geo"
)

// Region is one node's contribution to a backup of its region.
type Region struct {
	Region  geo.Region `json:"region"`
	Node    string     `json:"node"`
	Version string     `json:"version"`
	// Deployment distinguishes deployments with different gossip keys.
	Deployment string `json:"deployment"`
	// Slave is the reason why the node's data is not authoritative. If it is set, the node contributes only its ledger.
	Slave string `json:"slave,omitempty"`
	// Files holds small files by name.
	Files map[string][]byte `json:"files"`
	// Streams are the streams on the node's broker, without Gaps and Consumers.
	Streams []Stream `json:"streams"`
}

// The names of Region.Files.
const (
	// Configuration is the node's configuration, without secrets.
	Configuration = "geomq.yaml"
	// Users is the users file, if there is one.
	Users = "users.yaml"
)

// AbsentVoters is the file in the data directory of a standalone copy that lists, one per line, the regions and witnesses
// of the original deployment that were not restored.
const AbsentVoters = "absent"

// Stream is the metadata of a JetStream stream.
type Stream struct {
	// Team is the team whose account holds it, or empty for the account of the logs.
	Team string `json:"team,omitempty"`
	Name string `json:"name"`
	// Slave is set for the ledger of a slave, and names that node. Every other stream belongs to the whole region.
	Slave string `json:"slave,omitempty"`
	// Role is its purpose in geomq, or empty for a client's stream.
	Role Role `json:"role,omitempty"`
	// Created distinguishes it from earlier streams with the same name.
	Created time.Time `json:"created"`
	// Config is the JetStream configuration, without subjects derived from a secret.
	Config json.RawMessage `json:"config"`
	First  geo.Offset      `json:"first"`
	Last   geo.Offset      `json:"last"`
	// Messages and Bytes count its contents.
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"bytes"`
	// Gaps are the sequences from First to Last that have no message.
	Gaps geo.Ranges `json:"gaps,omitempty"`
	// LostFront are the offsets before First that a log has lost with a damaged file, and has not repaired yet.
	LostFront geo.Ranges `json:"lost_front,omitempty"`
	// Sources maps each source of a client's stream, by JetStream's index name, to the last sequence taken from it.
	Sources map[string]uint64 `json:"sources,omitempty"`
	// Consumers are the durable consumers, each with JetStream's "config" and "state".
	Consumers []json.RawMessage `json:"consumers,omitempty"`
}

// Role is the purpose of one of geomq's streams.
type Role string

const (
	// Origin and Replica are CommitLogs.
	Origin  Role = "origin"
	Replica Role = "replica"
	// Seals and Journal hold geomq's records about CommitLogs.
	Seals   Role = "seals"
	Journal Role = "journal"
)

// String returns the stream's name, qualified by its team or its slave.
func (s *Stream) String() string {
	if s.Slave != "" {
		return s.Name + " of " + s.Slave
	}
	if s.Team != "" {
		return s.Team + "/" + s.Name
	}
	return s.Name
}

// Log returns the CommitLog that the stream holds, if it is one.
func (s *Stream) Log() (log geo.CommitLog, is bool) {
	if s.Role != Origin && s.Role != Replica {
		return log, false
	}
	log, err := geo.ParseCommitLog(s.Name)
	return log, err == nil
}

// View returns the merged view that the stream holds, if it is one.
func (s *Stream) View() (view geo.CommitLog, is bool) {
	name, is := strings.CutSuffix(s.Name, "@all")
	return geo.CommitLog{Log: geo.LogName(name), Queue: geo.SoleQueue, Origin: "all"}, is && s.Role == Replica
}

// Range returns the sequences from First to Last.
func (s *Stream) Range() geo.Range { return geo.Range{First: s.First, Last: s.Last} }
