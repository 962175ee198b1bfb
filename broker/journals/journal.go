package journals

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/datafolder"
	"geomq/broker/jsapi"
)

// Journals hold geomq's own records: what was deleted and why, which entries a
// log lost. A journal is a stream in which each key has one record, first come
// first kept; clients can read it and can't write it, as with replicas.

// role is what a journal's stream has for metaRole.
const role = "journal"

const prefix = "geomq.j."

// maxName keeps the stream's name well below what a file may be called.
const maxName = 200

// Config describes a journal.
type Config struct {
	// Name is unique in the cluster, of letters, digits, '-', '_' and '@', at most
	// 200 of them, e.g. "DELETIONS-ORDERS@us-east"; the stream is GEOMQ-<Name>.
	Name string
	// Replicas is the number of copies inside the cluster; default 1.
	Replicas int
	// Flush makes every call that writes return only when this server's copy is
	// on its disk, so that it survives a power cut.
	Flush bool
}

// Record is one record of a journal.
type Record struct {
	// Seq counts from 1 in the order of writing; deleted records leave gaps.
	Seq  uint64
	Key  string
	Data []byte
	// At is when the record was stored.
	At time.Time
}

// Journal is an open journal. It may be used by any number of goroutines, and
// opened as often as one likes; there is nothing to close. One whose stream was
// removed is of no use any more, even where the stream was made again: it would
// take new records for flushed ones. Open another.
type Journal struct {
	home   Home
	stream string
	ingest string
	Flush  *datafolder.Flusher // nil without Config.Flush
}

// Stream is where the journal of a name is kept.
func Stream(name string) string { return "GEOMQ-" + name }

// Home is the broker in which a journal is.
type Home struct {
	API *jsapi.Client
	// Token makes the subjects at which a stream is written unknowable.
	Token func(stream string) string
	// MaxPayload is the largest message, in bytes.
	MaxPayload int64
	// Failing tells why nothing is written, where that is known.
	Failing func() error
}

// Open creates the journal unless it is there. A stream of that name that
// is something else is refused with a *ConflictError. While the cluster elects a
// leader, it waits until ctx ends.
func Open(ctx context.Context, home Home, cfg Config) (*Journal, error) {
	if err := checkName(cfg.Name); err != nil {
		return nil, fmt.Errorf("open journal %q: %w", cfg.Name, err)
	}
	j := &Journal{home: home, stream: Stream(cfg.Name)}
	j.ingest = prefix + home.Token(j.stream) + "."
	var info *server.StreamInfo
	err := home.API.Await(ctx, "journal "+cfg.Name, func() (err error) {
		info, err = j.open(ctx, j.config(cfg.Replicas))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open journal %s: %w", cfg.Name, err)
	}
	if cfg.Flush {
		j.Flush = datafolder.NewFlusher(home.API.Data, info)
		if err := j.Flush.Created(); err != nil {
			return nil, j.notFlushed("open", err)
		}
	}
	return j, nil
}

func checkName(name string) error {
	if name == "" || len(name) > maxName {
		return fmt.Errorf("%w: a journal's name has 1 to %d characters", ErrName, maxName)
	}
	for i := range len(name) {
		if c := name[i]; !plainInKey(c) && c != '@' {
			return fmt.Errorf("%w: a journal's name has letters, digits, '-', '_' and '@', not %q", ErrName, c)
		}
	}
	return nil
}

// open returns the stream as it is in the end, or jsapi.ErrNotYet.
func (j *Journal) open(ctx context.Context, want server.StreamConfig) (*server.StreamInfo, error) {
	info, err := j.home.API.StreamInfo(ctx, want.Name)
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		if err = j.home.API.Create(ctx, want); err == nil {
			err = j.home.API.SyncConfiguration(want.Name)
		}
		if err == nil {
			err = jsapi.ErrNotYet // others may have been faster: look again
		}
	}
	if err != nil {
		return nil, err
	}
	have := info.Config
	if have.Metadata[jsapi.MetaRole] != role {
		return nil, &jsapi.ConflictError{Stream: want.Name, Differences: []string{"it is no journal"}}
	}
	if have.Replicas == want.Replicas && slices.Equal(have.Subjects, want.Subjects) {
		return info, nil
	}
	// The subjects follow from the secret, which may have been changed.
	have.Replicas, have.Subjects, have.SubjectTransform = want.Replicas, want.Subjects, want.SubjectTransform
	if err := j.home.API.UpdateStream(ctx, have); err != nil {
		return nil, err
	}
	if err := j.home.API.SyncConfiguration(have.Name); err != nil {
		return nil, err
	}
	return nil, jsapi.ErrNotYet
}

// config is the stream's. What is stored doesn't show the token.
func (j *Journal) config(replicas int) server.StreamConfig {
	ingest := j.ingest + "*"
	return server.StreamConfig{
		Name: j.stream, Subjects: []string{ingest},
		SubjectTransform: &server.SubjectTransformConfig{Source: ingest, Destination: prefix + "{{wildcard(1)}}"},
		Storage:          server.FileStorage, Replicas: max(replicas, 1), Retention: server.LimitsPolicy,
		Discard: server.DiscardNew, DiscardNewPer: true, MaxMsgsPer: 1,
		MaxMsgs: jsapi.Unlimited, MaxBytes: jsapi.Unlimited, MaxConsumers: jsapi.Unlimited, MaxMsgSize: jsapi.Unlimited,
		Duplicates: jsapi.LeastDuplicateWindow, AllowDirect: true,
		Metadata: map[string]string{jsapi.MetaRole: role, jsapi.MetaVersion: jsapi.FormVersion},
	}
}

// Name is what the journal was opened as.
func (j *Journal) Name() string { return strings.TrimPrefix(j.stream, Stream("")) }

// MaxData is how many bytes a record may have.
func (j *Journal) MaxData() int { return int(j.home.MaxPayload) - reserve }

// reserve is room for the header of Append.
const reserve = 256
