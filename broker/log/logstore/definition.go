package logstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/engine"
	"geomq/broker/store/shard"
	"geomq/broker/store/vfs"
	"geomq/geo"
)

// definitionKey is the key of a part's metadata that has its definition as JSON.
const definitionKey = "stream"

var errNoDefinition error = classified{engine.ErrNoPart, server.NewJSStreamNotFoundError()}

func isLog(info *shard.Info) bool { return info.Metadata[definitionKey] != "" }

// definitionCache has the last definition of each log that was decoded. The zero value is empty.
type definitionCache struct{ logs sync.Map }

type cachedDefinition struct {
	text   string
	config server.StreamConfig
}

// of returns the definition of a part, which must not be modified.
func (c *definitionCache) of(info *shard.Info) (*server.StreamConfig, error) {
	text := info.Metadata[definitionKey]
	if text == "" {
		return nil, errNoDefinition
	}
	if found, ok := c.logs.Load(info.ID); ok && found.(*cachedDefinition).text == text {
		return &found.(*cachedDefinition).config, nil
	}
	decoded := &cachedDefinition{text: text}
	if err := json.Unmarshal([]byte(text), &decoded.config); err != nil {
		return nil, fmt.Errorf("%w: the definition of %s: %w", logdef.ErrMetadata, info.ID, err)
	}
	c.logs.Store(info.ID, decoded)
	return &decoded.config, nil
}

// define returns the request that replaces a part's definition, unless that has changed since have.
func (s *Store) define(have *shard.Info, next *server.StreamConfig) engine.Request {
	text, _ := json.Marshal(next) // it is plain data
	return engine.Request{
		Part:       have.ID,
		IfMetadata: map[string]string{definitionKey: have.Metadata[definitionKey]},
		Config:     new(s.partConfig(have.ID, next)),
		Metadata:   map[string]string{definitionKey: string(text)},
	}
}

// partConfig returns the settings of a definition that the engine applies.
func (s *Store) partConfig(id geo.CommitLog, definition *server.StreamConfig) shard.Config {
	role, _ := logdef.RoleOf(definition)
	cfg := shard.Config{
		Replica: role == logdef.Replica,
		Fenced:  logdef.IsFenced(definition),
		History: int(max(logdef.Unfence(*definition).MaxMsgsPer, 0)),
		Lazy:    s.cfg.Lazy != nil && s.cfg.Lazy(id),
		Raw:     s.cfg.Compressed != nil && !s.cfg.Compressed(id),
	}
	if role == logdef.Origin {
		cfg.DedupeWindow = definition.Duplicates
	}
	return cfg
}

// placementOf returns the placement of a new log.
func (s *Store) placementOf(id geo.CommitLog, definition *server.StreamConfig) engine.Placement {
	switch {
	case !s.Clustered():
		return engine.Placement{Copies: 1}
	case id.Control():
		return engine.Placement{Copies: engine.Everywhere}
	}
	return engine.Placement{Copies: max(definition.Replicas, 1), Broker: logdef.HomeOf(definition.Placement)}
}

// Create creates a log that begins at definition.FirstSeq, unless it exists. The definition is stored last, so a log is complete once
// it exists.
func (s *Store) Create(ctx context.Context, id geo.CommitLog, definition server.StreamConfig) error {
	if err := s.checkOverlap(id, &server.StreamConfig{}, &definition); err != nil {
		return err
	}
	err := s.createPart(ctx, id, s.placementOf(id, &definition), shard.Config{Fenced: true})
	if err != nil {
		return err
	}
	have, err := s.read(ctx, engine.Query{Part: id})
	if err != nil || isLog(&have.Info) {
		return err
	}
	if err := s.Seals(id).create(ctx); err != nil {
		return err
	}
	r, err := s.defineNew(ctx, &have.Info, &definition)
	if err != nil {
		return err
	}
	if first := geo.Offset(definition.FirstSeq); first > 1 {
		err = s.do(ctx, engine.Request{Part: id, IfMetadata: r.IfMetadata, Skip: first - 1, Trim: first})
	}
	if err == nil {
		err = s.do(ctx, r)
	}
	if isConflict(err) { // another broker was faster
		return nil
	}
	return err
}

// createPart creates a part unless it exists, wherever that is.
func (s *Store) createPart(ctx context.Context, id geo.CommitLog, p engine.Placement, cfg shard.Config) error {
	err := s.call(ctx, func(ctx context.Context, e *engine.Engine) error { return e.Create(ctx, id, p, cfg) })
	if errors.Is(err, engine.ErrExists) {
		return nil
	}
	return err
}

// Change replaces a log's definition with the result of edit, which may modify its argument. If another change is faster, edit is
// called again.
func (s *Store) Change(ctx context.Context, id geo.CommitLog, edit func(*server.StreamInfo) (server.StreamConfig, error)) error {
	for {
		err := s.tryChange(ctx, id, edit)
		if err == nil {
			return s.saveDefinition(ctx, id)
		}
		if !isConflict(err) {
			return err
		}
	}
}

func (s *Store) tryChange(ctx context.Context, id geo.CommitLog, edit func(*server.StreamInfo) (server.StreamConfig, error)) error {
	have, err := s.read(ctx, engine.Query{Part: id})
	if err != nil {
		return err
	}
	info, err := s.infoOf(&have.State)
	if err != nil {
		return err
	}
	wasInDoubt := info.Config.Metadata[logdef.DoubtKey] != ""
	next, err := edit(info)
	if err != nil {
		return err
	}
	trusted := wasInDoubt && next.Metadata[logdef.DoubtKey] == ""
	next = logdef.WithMetadata(next, logdef.DoubtKey, "")
	r := s.define(&have.Info, &next)
	if trusted {
		r.Epoch = 1 // the caller has skipped the offsets that may have been used
	}
	if !trusted && *r.Config == have.Config && maps.Equal(r.Metadata, r.IfMetadata) {
		return nil
	}
	r.Metadata[revisionKey] = strconv.FormatUint(revisionOf(&have.Info)+1, 10)
	before, _ := s.definitions.of(&have.Info) // infoOf has decoded it
	if err := s.checkOverlap(id, before, &next); err != nil {
		return err
	}
	if *r.Config == have.Config && !trusted && receivesSame(before, &next) {
		r.Config = nil // it would wait for the subscriptions
	}
	return s.do(ctx, r)
}

// receivesSame reports whether two definitions treat producers alike.
func receivesSame(a, b *server.StreamConfig) bool {
	return slices.Equal(a.Subjects, b.Subjects) && a.MaxMsgSize == b.MaxMsgSize
}

// Remove removes a log with its seals and cursors, if it exists.
func (s *Store) Remove(ctx context.Context, id geo.CommitLog) error {
	if err := jsapi.Retry(ctx, func() error { return s.forgetDefinition(ctx, id) }); err != nil {
		return err
	}
	// The seals go first, or a failure could leave them to the next log of that name.
	for _, part := range []geo.CommitLog{sealsOf(id), id} {
		err := jsapi.Retry(ctx, func() error {
			return s.call(ctx, func(ctx context.Context, e *engine.Engine) error { return e.Remove(ctx, part) })
		})
		if err != nil {
			return err
		}
	}
	s.definitions.logs.Delete(id)
	return nil
}

// Definitions returns the definition of each log in a data directory whose broker is not running. It changes no file.
func Definitions(data string) (map[geo.CommitLog]*server.StreamConfig, error) {
	infos, err := engine.Peek(vfs.OS(Dir(data)))
	all := map[geo.CommitLog]*server.StreamConfig{}
	var cache definitionCache
	for _, info := range infos {
		if definition, err := cache.of(&info); err == nil {
			all[info.ID] = definition
		}
	}
	return all, err
}
