package logstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/engine"
	"geomq/broker/store/shard"
	"geomq/geo"
)

// In a cluster, an origin with a single copy needs two precautions, because its broker's disk may have been lost or reverted.
//
// The gate blocks only a broker's own clients, so every start fences these origins before it accepts a publish. The node unfences
// each after its recovery.
//
// That recovery needs the origin's epochs, and the bound on its offsets (broker.CommitLog.Promised). Every change of the definition is
// therefore also stored in the control shard, and a start restores the definitions that are missing or older.

// definitionsID is the part whose metadata has a savedDefinition for each stream.
var definitionsID = engine.Auxiliary("GEOMQ-DEFINITIONS")

// revisionKey is the key of a part's metadata that counts the changes of its definition. The fence of a start does not count.
const revisionKey = "revision"

type savedDefinition struct {
	Revision   uint64
	Definition json.RawMessage
}

func revisionOf(info *shard.Info) uint64 {
	revision, _ := strconv.ParseUint(info.Metadata[revisionKey], 10, 64) // a new part has none
	return revision
}

// fenceSingleCopies fences this broker's single-copy origins, and then lets the engine accept publishes.
func (s *Store) fenceSingleCopies(ctx context.Context, e *engine.Engine) error {
	open := slices.DeleteFunc(slices.Collect(e.Copies()), func(info *shard.Info) bool {
		return !isLog(info) || info.Config.Replica || info.Config.Fenced || e.Replicated(info.ID)
	})
	err := forAll(open, func(info *shard.Info) error {
		definition, err := s.definitions.of(info)
		if err != nil { // it receives no publishes
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
		defer cancel()
		r := s.define(info, new(logdef.Fence(*definition)))
		r.NoWait = true // it has no subscriptions, and the server may not be running yet
		return e.Do(ctx, r)
	})
	if err != nil {
		return fmt.Errorf("fence the queues of this broker until they are recovered: %w", err)
	}
	s.admitting.Store(true)
	s.admitted.Notify()
	return nil
}

// saveDefinition stores the definition of a single-copy origin in the control shard, unless it is there.
func (s *Store) saveDefinition(ctx context.Context, id geo.CommitLog) error {
	if !s.Clustered() || s.Replicated(id) {
		return nil
	}
	have, err := s.read(ctx, engine.Query{Part: id})
	if err != nil || have.Config.Replica || !isLog(&have.Info) {
		return err
	}
	text, err := json.Marshal(savedDefinition{revisionOf(&have.Info), json.RawMessage(have.Metadata[definitionKey])})
	if err != nil || s.localDefinitions()[id.Stream()] == string(text) {
		return err
	}
	r := engine.Request{Part: definitionsID, Metadata: map[string]string{id.Stream(): string(text)}}
	if err := s.do(ctx, r); !errors.Is(err, engine.ErrNoPart) {
		return err
	}
	if err := s.createPart(ctx, definitionsID, engine.Placement{Copies: engine.Everywhere}, shard.Config{}); err != nil {
		return err
	}
	return s.do(ctx, r)
}

// forgetDefinition undoes saveDefinition.
func (s *Store) forgetDefinition(ctx context.Context, id geo.CommitLog) error {
	if !s.Clustered() {
		return nil
	}
	return jsapi.IgnoreNoStream(s.do(ctx, engine.Request{Part: definitionsID, Metadata: map[string]string{id.Stream(): ""}}))
}

// localDefinitions returns this broker's copy of the saved definitions, which may lag.
func (s *Store) localDefinitions() map[string]string {
	state, _ := s.copyState(definitionsID)
	return state.Metadata
}

// decodeSaved returns a saved definition, fenced.
func decodeSaved(id geo.CommitLog, text string) (definition server.StreamConfig, revision uint64, err error) {
	var saved savedDefinition
	err = json.Unmarshal([]byte(text), &saved)
	if err == nil {
		err = json.Unmarshal(saved.Definition, &definition)
	}
	if err != nil {
		return definition, 0, fmt.Errorf("%w: the saved definition of %s: %w", logdef.ErrMetadata, id, err)
	}
	return logdef.Fence(definition), saved.Revision, nil
}

// defineNew returns the request that gives a new part its definition. If the part replaces a lost one, that is the saved definition, at
// the wanted place.
func (s *Store) defineNew(ctx context.Context, have *shard.Info, wanted *server.StreamConfig) (engine.Request, error) {
	stream := have.ID.Stream()
	if s.localDefinitions()[stream] == "" {
		return s.define(have, wanted), nil
	}
	current, err := s.read(ctx, engine.Query{Part: definitionsID}) // the log may just have been removed
	if err != nil || current.Metadata[stream] == "" {
		return s.define(have, wanted), err
	}
	saved, revision, err := decodeSaved(have.ID, current.Metadata[stream])
	if err != nil {
		return engine.Request{}, err
	}
	saved.Replicas = wanted.Replicas
	saved.Placement = wanted.Placement
	r := s.define(have, &saved)
	r.Metadata[revisionKey] = strconv.FormatUint(revision, 10)
	return r, nil
}

// restoreDefinitions restores those of the origins that belong on this broker.
func (s *Store) restoreDefinitions(ctx context.Context) error {
	saved := s.localDefinitions()
	return forAll(slices.Collect(maps.Keys(saved)), func(stream string) error {
		id, err := geo.ParseLogOrView(stream)
		if err != nil {
			return err
		}
		if err := s.restoreDefinition(ctx, id, saved[stream]); err != nil {
			return fmt.Errorf("restore the definition of %s: %w", id, err)
		}
		return nil
	})
}

func (s *Store) restoreDefinition(ctx context.Context, id geo.CommitLog, text string) error {
	saved, revision, err := decodeSaved(id, text)
	if err != nil || s.Replicated(id) {
		return err
	}
	own, found := s.copyState(id)
	found = found && isLog(&own.Info)
	switch {
	case found && revisionOf(&own.Info) >= revision:
		return nil
	case found:
		r := s.define(&own.Info, &saved)
		r.Metadata[revisionKey] = strconv.FormatUint(revision, 10)
		if err := s.do(ctx, r); !isConflict(err) {
			return err
		}
		return jsapi.ErrNotYet
	case s.Keeps(id): // the directory has it here
	case logdef.HomeOf(saved.Placement) != s.cfg.Name, slices.Contains(s.Names(), id):
		return nil
	}
	if s.cfg.TailLost != nil {
		if err := s.cfg.TailLost(id); err != nil {
			return err
		}
	}
	return s.Create(ctx, id, saved)
}

// forAll is like forEach, and returns one of the errors.
func forAll[T any](items []T, call func(T) error) error {
	failures := make(chan error, len(items)+1)
	forEach(items, func(item T) {
		if err := call(item); err != nil {
			failures <- err
		}
	})
	close(failures)
	return <-failures
}
