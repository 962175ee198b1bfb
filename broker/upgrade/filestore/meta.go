package filestore

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/blockfile"
	"geomq/broker/server/datadir"
	"geomq/geo/varint"
)

// ErrCorrupt means that a configuration is missing or invalid.
var ErrCorrupt = errors.New("missing or corrupt")

// Meta is the configuration of a stream.
type Meta struct {
	Config  server.StreamConfig
	Created time.Time
	// Modified is when the file was written.
	Modified time.Time
	// Verified is set if the file matches its checksum.
	Verified bool `json:",omitzero"`
}

// ReadMeta reads the configuration in the directory of a stream. spare is the path of a copy, which need not exist.
//
// The server overwrites the configuration and then its checksum, without a sync. A file that does not match the checksum is
// therefore valid, unless the copy matches it. Then a bit has flipped, which can leave valid JSON with other epochs.
func ReadMeta(dir, spare string) (Meta, error) {
	stream := filepath.Base(dir)
	path := filepath.Join(dir, server.JetStreamMetaFile)
	var found *Meta
	for _, candidate := range []string{path, spare} {
		text, err := blockfile.ReadFile(candidate)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return Meta{}, err
		}
		var info server.FileStreamInfo
		if json.Unmarshal(text, &info) != nil || info.Name != stream {
			continue
		}
		meta := Meta{Config: info.StreamConfig, Created: info.Created}
		if file, err := os.Stat(candidate); err == nil {
			meta.Modified = file.ModTime()
		}
		meta.Verified = matchesChecksum(dir, stream, text)
		if meta.Verified {
			return meta, nil
		}
		found = cmp.Or(found, &meta)
	}
	if found == nil {
		return Meta{}, fmt.Errorf("%s is %w", path, ErrCorrupt)
	}
	return *found, nil
}

// matchesChecksum reports whether a directory has the checksum of a configuration. owner is a stream, or STREAM/CONSUMER.
func matchesChecksum(dir, owner string, configuration []byte) bool {
	checksum, _ := os.ReadFile(filepath.Join(dir, server.JetStreamMetaFileSum)) // otherwise it does not
	return datadir.ValidConfiguration(owner, configuration, checksum)
}

// Consumer is a JetStream consumer.
type Consumer struct {
	Created time.Time
	Config  *server.ConsumerConfig
	State   *server.ConsumerState
	// Reset is set if its state was corrupt, so that it begins again.
	Reset bool `json:",omitzero"`
	// Verified is set if its configuration matches its checksum.
	Verified bool `json:",omitzero"`
}

// ReadConsumers reads the consumers in the directory of a stream. lost names those whose configuration is corrupt.
func ReadConsumers(dir string) (all []Consumer, lost []string, _ error) {
	stream := filepath.Base(dir)
	dir = filepath.Join(dir, "obs")
	names, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	for _, name := range names {
		text, metaErr := blockfile.ReadFile(filepath.Join(dir, name.Name(), server.JetStreamMetaFile))
		if errors.Is(metaErr, fs.ErrNotExist) { // it was being created or deleted
			continue
		}
		state, stateErr := blockfile.ReadFile(filepath.Join(dir, name.Name(), "o.dat"))
		if errors.Is(stateErr, fs.ErrNotExist) {
			stateErr = nil
		}
		if err := cmp.Or(metaErr, stateErr); err != nil {
			return nil, nil, err
		}
		var info server.FileConsumerInfo
		if json.Unmarshal(text, &info) != nil || info.Name != name.Name() {
			lost = append(lost, name.Name())
			continue
		}
		c := Consumer{Created: info.Created, Config: &info.ConsumerConfig, State: decodeState(state)}
		c.Config.Name = info.Name
		c.Verified = matchesChecksum(filepath.Join(dir, info.Name), stream+"/"+info.Name, text)
		if c.State == nil {
			c.State = &server.ConsumerState{Delivered: server.SequencePair{Stream: max(info.OptStartSeq, 1) - 1}}
			c.Reset = len(state) > 0
		}
		all = append(all, c)
	}
	return all, lost, nil
}

// decodeState returns nil for an invalid state. It has no checksum, so a valid one may still be wrong. Its numbers are varints, and
// the sequences in its lists are relative to the ack floor:
//
//	magic:1 version:1  floor-delivery floor-sequence last-delivery last-sequence
//	count  [time in seconds  (sequence delivery age)...]
//	count  (sequence redeliveries)...
func decodeState(data []byte) *server.ConsumerState {
	data, isKnown := bytes.CutPrefix(data, []byte{22, 2})
	r := varint.NewReader(data)
	r.Require(isKnown)
	s := &server.ConsumerState{Pending: map[uint64]*server.Pending{}, Redelivered: map[uint64]uint64{}}
	s.AckFloor = server.SequencePair{Consumer: r.Uint(), Stream: r.Uint()}
	s.Delivered = server.SequencePair{Consumer: r.Uint(), Stream: r.Uint()}
	r.Require(s.AckFloor.Stream <= s.Delivered.Stream)
	if count := r.Count(); count > 0 {
		written := r.Int()
		for range count {
			sequence := s.AckFloor.Stream + r.Uint()
			s.Pending[sequence] = &server.Pending{Sequence: s.AckFloor.Consumer + r.Uint(), Timestamp: (written - r.Int()) * int64(time.Second)}
		}
	}
	for range r.Count() {
		sequence := s.AckFloor.Stream + r.Uint() // it wraps around for a message before the floor that has no deliveries left
		if redeliveries := r.Uint(); sequence > 0 && redeliveries > 0 {
			s.Redelivered[sequence] = redeliveries
		}
	}
	if r.Failed() {
		return nil
	}
	return s
}
