package storage

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
)

// JournalRole is the jsapi.MetaRole of a journal's stream.
const JournalRole = "journal"

const journalPrefix = "geomq.j."

// maxName keeps the stream's name well below the limit for file names.
const maxName = 200

// JournalConfig describes a journal.
type JournalConfig struct {
	// Name is unique in the cluster and has at most 200 letters, digits, '-', '_' and '@', such as
	// "DELETIONS-ORDERS@us-east". The stream is GEOMQ-<Name>.
	Name string
	// Replicas is the number of copies inside the cluster; default 1.
	Replicas int
	// Flush syncs this server's copy to disk before each write returns.
	Flush bool
}

// Record is one record of a journal.
type Record struct {
	// Seq numbers records from 1 in write order. Deleted records leave gaps.
	Seq  uint64
	Key  string
	Data []byte
	// At is when the record was stored.
	At time.Time
}

// Journal is a handle to a journal. It is safe for concurrent use and need not be closed. Open a new one if its stream
// is removed and recreated, because the old handle would consider new records flushed.
type Journal struct {
	home   JournalHome
	stream string
	ingest string
	Flush  *datadir.Flusher // nil without Config.Flush
}

// JournalStream returns the name of a journal's stream.
func JournalStream(name string) string { return "GEOMQ-" + name }

// JournalHome describes the broker that stores a journal.
type JournalHome struct {
	API *jsapi.Client
	// Token returns the secret part of a stream's ingest subject.
	Token func(stream string) string
	// MaxPayload is the largest message, in bytes.
	MaxPayload int64
	// Failing returns the reason why the storage rejects writes, if known.
	Failing func() error
}

// OpenJournal opens a journal, creating it if necessary. It returns a *jsapi.ConflictError if a stream of that name is not a
// journal. During an election it waits until ctx is cancelled.
func OpenJournal(ctx context.Context, home JournalHome, cfg JournalConfig) (*Journal, error) {
	if err := CheckJournalName(cfg.Name); err != nil {
		return nil, fmt.Errorf("open journal %q: %w", cfg.Name, err)
	}
	j := &Journal{home: home, stream: JournalStream(cfg.Name)}
	j.ingest = journalPrefix + home.Token(j.stream) + "."
	var info *server.StreamInfo
	err := home.API.Await(ctx, "journal "+cfg.Name, func() (err error) {
		info, err = EnsureJournal(ctx, home.API, j.config(cfg.Replicas))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open journal %s: %w", cfg.Name, err)
	}
	if cfg.Flush {
		j.Flush = home.API.Syncer.NewFlusher(home.API.Data, info)
		if err := j.Flush.Created(); err != nil {
			return nil, j.notFlushed("open", err)
		}
	}
	return j, nil
}

// CheckJournalName returns ErrJournalName for an invalid name.
func CheckJournalName(name string) error {
	if name == "" || len(name) > maxName {
		return fmt.Errorf("%w: a journal's name has 1 to %d characters", ErrJournalName, maxName)
	}
	for i := range len(name) {
		if c := name[i]; !plainInKey(c) && c != '@' {
			return fmt.Errorf("%w: a journal's name has letters, digits, '-', '_' and '@', not %q", ErrJournalName, c)
		}
	}
	return nil
}

// EnsureJournal creates or updates a journal's stream. It returns jsapi.ErrNotYet until the stream matches want.
func EnsureJournal(ctx context.Context, api *jsapi.Client, want server.StreamConfig) (*server.StreamInfo, error) {
	info, err := api.StreamInfo(ctx, want.Name)
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		if err = api.Create(ctx, want); err == nil {
			err = api.SyncConfiguration(want.Name)
		}
		if err == nil {
			err = jsapi.ErrNotYet // another broker may have created it first; check again
		}
	}
	if err != nil {
		return nil, err
	}
	have := info.Config
	if have.Metadata[jsapi.MetaRole] != JournalRole {
		return nil, &jsapi.ConflictError{Stream: want.Name, Differences: []string{"it is not a journal"}}
	}
	want.Replicas = api.FeasibleReplicas(have.Replicas, want.Replicas)
	if have.Replicas == want.Replicas && slices.Equal(have.Subjects, want.Subjects) {
		return info, nil
	}
	// The subjects depend on the secret, which may have changed.
	have.Subjects = want.Subjects
	have.SubjectTransform = want.SubjectTransform
	have.Replicas = want.Replicas
	if err := api.UpdateStream(ctx, have); err != nil {
		return nil, err
	}
	if err := api.SyncConfiguration(have.Name); err != nil {
		return nil, err
	}
	return nil, jsapi.ErrNotYet
}

// JournalTransform returns the transform that removes the token from a journal's subjects. Its source is the stream's subject.
func JournalTransform(token string) *server.SubjectTransformConfig {
	return &server.SubjectTransformConfig{Source: journalPrefix + token + ".*", Destination: journalPrefix + "{{wildcard(1)}}"}
}

// config returns the stream's configuration.
func (j *Journal) config(replicas int) server.StreamConfig {
	transform := JournalTransform(j.home.Token(j.stream))
	return server.StreamConfig{
		Name: j.stream, Subjects: []string{transform.Source}, SubjectTransform: transform,
		Storage: server.FileStorage, Replicas: max(replicas, 1), Retention: server.LimitsPolicy,
		Discard: server.DiscardNew, DiscardNewPer: true, MaxMsgsPer: 1,
		MaxMsgs: jsapi.Unlimited, MaxBytes: jsapi.Unlimited, MaxConsumers: jsapi.Unlimited, MaxMsgSize: jsapi.Unlimited,
		Duplicates: jsapi.MinDuplicateWindow, AllowDirect: true,
		Metadata: map[string]string{jsapi.MetaRole: JournalRole, jsapi.MetaVersion: jsapi.FormVersion},
	}
}

// Name returns the journal's name.
func (j *Journal) Name() string { return strings.TrimPrefix(j.stream, JournalStream("")) }

// MaxData returns the maximum record size in bytes.
func (j *Journal) MaxData() int { return int(j.home.MaxPayload) - JournalReserve }

// JournalReserve leaves space for the header of Append.
const JournalReserve = 256
