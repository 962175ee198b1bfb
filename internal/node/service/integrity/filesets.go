package integrity

import (
	"encoding/json"
	"path/filepath"

	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/broker/upgrade"
	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
)

// A fileSet is a group of small files in one directory that share a spare copy.
type fileSet struct {
	dir string
	// names are the files. If the first has a new valid version, the spare copies of all are outdated: a consumer may
	// have been deleted and created again.
	names []string
	// valid reports whether the named file can be used. files has the content of those that exist.
	valid func(name string, files map[string]version) bool
	// optional files may be removed deliberately. They are restored only if they exist.
	optional bool
}

var (
	configurationFiles = []string{datadir.ConfigurationFile, datadir.ChecksumFile}
	consumerFiles      = []string{datadir.ConfigurationFile, datadir.ChecksumFile, datadir.ConsumerStateFile}
)

// fileSets lists the files that have spare copies. The node's other files have a checksum, and it can start without
// them.
func (c *Checker) fileSets() []fileSet {
	data := c.cfg.Data
	sets := []fileSet{{dir: data, names: []string{"secret"}, valid: validSealed}}
	views, _ := filepath.Glob(filepath.Join(data, "*.notes")) // a pattern error leaves them without copies
	for _, path := range append(views, "buckets.json", "peers.json") {
		sets = append(sets, fileSet{dir: data, names: []string{filepath.Base(path)}, valid: validJSON, optional: true})
	}
	converted := upgrade.InEngine(data)
	for _, stream := range datadir.AllStreams(data) {
		if converted && logstore.IsOwn(stream.Name()) { // it is about to be removed
			continue
		}
		// A standalone broker of an earlier release had another copy of a log's configuration, which the conversion reads. A spare
		// copy could have fewer epochs.
		if _, notLog := geo.ParseCommitLog(stream.Name()); notLog != nil || c.cfg.Clustered {
			sets = append(sets, fileSet{dir: string(stream), names: configurationFiles, valid: validServerFile(stream.Name())})
		}
		for _, dir := range stream.Consumers() {
			sets = append(sets, fileSet{dir: dir, names: consumerFiles, valid: validServerFile(stream.Name() + "/" + filepath.Base(dir))})
		}
	}
	for _, group := range datadir.Groups(data) {
		for _, name := range []string{"peers.idx", "tav.idx"} { // the group's members; its term and vote
			sets = append(sets, fileSet{dir: string(group), names: []string{name}, valid: notEmpty})
		}
	}
	return sets
}

// validServerFile returns the check for the files of a stream, or of the consumer STREAM/CONSUMER.
func validServerFile(owner string) func(string, map[string]version) bool {
	return func(name string, files map[string]version) bool {
		if name == datadir.ConsumerStateFile {
			return datadir.ValidConsumerState(files[name].Data)
		}
		return datadir.ValidConfiguration(owner, files[datadir.ConfigurationFile].Data, files[datadir.ChecksumFile].Data)
	}
}

func validSealed(name string, files map[string]version) bool {
	_, err := checkpoint.Unseal(files[name].Data)
	return err == nil
}

func validJSON(name string, files map[string]version) bool { return json.Valid(files[name].Data) }

func notEmpty(name string, files map[string]version) bool { return len(files[name].Data) > 0 }
