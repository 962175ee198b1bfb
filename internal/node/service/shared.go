// Package service declares the services that the features of a node share. The packages below it implement most of them.
//
// A node has one Shared, which each feature embeds in its dependencies. The feature declares the remaining dependencies
// itself, as interfaces of other features. If it needs more of a shared service, such as Workers, it declares a field of the
// same name with a wider interface.
package service

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker"
	"geomq/broker/log/logdef"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/states"
	"geomq/geo/wan"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/diskspace"
	"geomq/internal/node/service/diskstall"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/memory"
	"geomq/internal/node/service/peers"
	"geomq/internal/sys"
	"geomq/mirror"
)

// Shared holds the services of a node. Only the node sets its fields, and none changes once the features run. A test sets the
// fields that it needs.
type Shared struct {
	// Config is the configuration at the start. Its Regions are nil, because they change: use Settings.
	Config     *configs.Config
	Settings   logs.Settings
	Configured logs.Configured
	Membership Membership

	Log     *slog.Logger
	Boot    string // identifies this run of the node
	Started time.Time
	Tasks   *sync.WaitGroup // the node waits for it at shutdown

	Workers    logs.Set
	Gate       *logs.Gate // the region's gate
	Events     logs.Recorder
	ControlLog ControlLog
	// ControlRead is the last offset of the region's control log that the features have been given.
	ControlRead atomic.Uint64
	Features    *lifecycle.Registry // consulted by operations
	Disk        *diskspace.Monitor
	Memory      memory.Plan
	Stall       *diskstall.Detector
	Gossip      *peers.Gossip // unusable in constructors, because gossip starts last
	Peers       *peers.Peers
	Network     Network

	// The fields below need an open data directory, so the node sets them as it starts, in this order. The broker and the Role
	// themselves depend on features, so a feature's constructor must not copy these fields.
	DataDir *checkpoint.DataDir
	Broker  *broker.Broker
	Records *logs.Records
	Store   *logs.Store
	Role    logs.Role // never nil: a master or slave has a logs.StandaloneRole until then
}

// Membership provides the recorded additions and removals of regions.
type Membership interface {
	// Of returns the last change of a region.
	Of(geo.Region) states.Membership
	// Gone returns the other regions that were removed.
	Gone() []geo.Region
}

// ControlLog is the region's own control log.
type ControlLog interface {
	// PutReliable appends a record after all earlier ones, unless permit rejects it, given the current record of its key.
	PutReliable(r control.Record, permit func(last control.Record, at geo.Offset) bool) (written <-chan struct{})
	// Last returns the current record of a key. known is false until the log has been read.
	Last(key string) (r control.Record, known bool)
	// All returns the current records of a kind.
	All(control.Kind) []control.Record
	// End returns the offset up to which the log has been read and written.
	End() geo.Offset
}

// Network reaches any node of another region, or one node by its name.
type Network interface {
	mirror.Dialer
	mirror.Querier
	wan.Reporter
	// Notify sends a message about regions, groups or an election, and returns the reply.
	Notify(ctx context.Context, to geo.Region, text []byte) (reply []byte, err error)
	// Put sends a request to the feature that handles its subject, and returns the reply.
	Put(ctx context.Context, to geo.Region, m *nats.Msg) (reply []byte, err error)
}

// MaxEntry returns the largest entry that producers may write and replicas accept. The rest of max_payload is reserved
// for replication headers.
func (s *Shared) MaxEntry() int64 { return int64(s.Config.Broker.MaxPayload) - logdef.Reserve }

// CheckMember returns an error if the region was removed from the deployment.
func (s *Shared) CheckMember() error {
	if region := s.Config.Region; s.Membership.Of(region).Gone {
		return fmt.Errorf("%w: %s was removed from the deployment: send the command to another region, with --admin", api.ErrRefused, region)
	}
	return nil
}

// CheckMayDefine returns an error unless this node may change what all regions share, such as groups and buckets. No other
// region reads the control log of a removed region, so its leader may not.
func (s *Shared) CheckMayDefine() error {
	if err := s.CheckMember(); err != nil {
		return err
	}
	return s.Role.CheckLeader()
}

const (
	definitionsTimeout      = 10 * time.Second
	definitionsPollInterval = 5 * time.Millisecond
)

// PrepareToDefine is CheckMayDefine for an operation that depends on the current definitions. Any broker of a cluster may have
// changed them a moment ago, or while this one was stalled, so it also waits until this node has read the region's control log.
func (s *Shared) PrepareToDefine(ctx context.Context) error {
	if err := s.CheckMayDefine(); err != nil || !s.Role.SharesStreams() {
		return err
	}
	return s.AwaitControlLog(ctx)
}

// AwaitControlLog waits until the features have been given all records that this node's copy of the region's control log has now.
func (s *Shared) AwaitControlLog(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, definitionsTimeout)
	defer cancel()
	end, err := s.controlEnd(ctx)
	if err == nil && !sys.Poll(ctx, definitionsPollInterval, func() bool { return geo.Offset(s.ControlRead.Load()) >= end }) {
		err = context.Cause(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w: %s has not caught up with the control log of %s (%v): try again, or see geomq status", api.ErrNotReady, s.Config.Node, s.Config.Region, err)
	}
	return nil
}

// RecordReliably writes a record in this node's name to the region's control log, and returns it once it is on disk.
func (s *Shared) RecordReliably(ctx context.Context, r control.Record) (control.Record, error) {
	r.Region = s.Config.Region
	r.Node = s.Config.Node
	r.At = time.Now().UTC()
	if _, err := r.Encode(); err != nil {
		return r, fmt.Errorf("%w: %w", api.ErrRefused, err)
	}
	select {
	case <-s.ControlLog.PutReliable(r, nil):
		return r, nil
	case <-ctx.Done():
		return r, context.Cause(ctx)
	}
}

func (s *Shared) controlEnd(ctx context.Context) (geo.Offset, error) {
	held, err := s.Store.Lookup(ctx, geo.ControlLog(s.Config.Region))
	if err != nil {
		return 0, err
	}
	extent, err := held.Extent(ctx)
	return extent.Last, err
}
