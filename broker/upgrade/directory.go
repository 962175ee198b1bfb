package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/upgrade/filestore"
	"geomq/geo"
	"geomq/internal/sys"
)

// A data directory passes through these states. The order matters:
//
//  1. Create the file "converting" in the engine's directory. The old streams are authoritative. After a crash, the next start
//     continues the conversion, and the earlier release may also run again.
//  2. When all logs of the region are imported, call Config.Prepare, and create the placeholder. Earlier releases now refuse the
//     directory. Write a receipt for the imported streams into "converting".
//  3. When all brokers have done so, set aside the old streams for which the directory has no receipt of that round. After a crash,
//     the next start finds the same round committed, and continues.
//  4. Rename the file to "converted". From now on, the engine is authoritative, and the remaining old streams are redundant.
//  5. Remove them: their files, or in a cluster first their assignments, for which JetStream has to run.
//  6. Remove "converted". After a crash before that, the next start repeats step 5.
const (
	convertingFile = "converting"
	convertedFile  = "converted"
)

func marker(data, name string) string { return filepath.Join(logstore.Dir(data), name) }

// placeholder returns the directory of a stream in an account that does not exist. 0.5.0 accepts any data directory without a stream's
// directory, and would begin its logs again at offset 1. Every data directory of this release therefore has the placeholder.
func placeholder(data string) string {
	return filepath.Join(data, "jetstream", access.PlaceholderAccount, "streams", "GEOMQ-FORMAT-6")
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// isOld reports whether a JetStream stream is one in which earlier releases stored geomq's own data.
func isOld(stream string) bool { return logstore.IsOwn(stream) }

func oldStreams(data string) ([]datadir.Store, error) {
	all, err := datadir.AppStreams(data)
	if err != nil {
		return nil, fmt.Errorf("list the streams: %w", err)
	}
	return slices.DeleteFunc(all, func(dir datadir.Store) bool { return !isOld(dir.Name()) }), nil
}

// Pending reports whether a data directory has to be converted.
func Pending(data string) (bool, error) {
	old, unlisted := oldStreams(data) // that must not stop a broker whose logs are in the engine
	files, err := os.ReadDir(logstore.Dir(data))
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return false, err
	case len(files) == 0:
		return len(old) > 0, unlisted
	case exists(marker(data, convertingFile)):
		return true, nil
	case exists(marker(data, convertedFile)):
		return false, nil
	}
	for _, dir := range old {
		if filestore.Size(string(dir)) > 0 {
			return false, fmt.Errorf("%s has messages of an earlier release, but the logs are in %s; move one of the two away, and start the node again", dir, logstore.Dir(data))
		}
	}
	return false, nil
}

// begin takes step 1.
func begin(data string, stoppedCleanly bool) error {
	if err := sys.MkdirDurably(logstore.Dir(data)); err != nil {
		return err
	}
	// ReplaceFileDurably could leave only its temporary file, with which the directory would pass for the engine's.
	file, err := os.OpenFile(marker(data, convertingFile), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(file.Close(), sys.Fsync(logstore.Dir(data))); err != nil || !stoppedCleanly {
		return err
	}
	return markSettled(data)
}

// Attend makes Pending true for a broker that has no data, so that it takes part in the conversion of its cluster.
func Attend(data string) error { return begin(data, true) }

// InEngine reports whether the logs of a data directory are in the engine.
func InEngine(data string) bool {
	files, _ := os.ReadDir(logstore.Dir(data)) // usually absent
	return len(files) > 0 && !exists(marker(data, convertingFile))
}

// Definitions is like logstore.Definitions, but also reads a data directory that has yet to be converted.
func Definitions(data string) (map[geo.CommitLog]*server.StreamConfig, error) {
	if InEngine(data) {
		return logstore.Definitions(data)
	}
	old, err := oldStreams(data)
	if err != nil {
		return nil, err
	}
	all := map[geo.CommitLog]*server.StreamConfig{}
	for _, dir := range old {
		id, notLog := geo.ParseLogOrView(dir.Name())
		if notLog != nil {
			continue
		}
		meta, err := filestore.ReadMeta(string(dir), spareOf(data, dir.Name()))
		if errors.Is(err, filestore.ErrCorrupt) { // the conversion reports it, unless another broker has a copy
			continue
		}
		if err != nil {
			return nil, err
		}
		all[id] = &meta.Config
	}
	return all, nil
}

// OldBytes returns the size of the old streams.
func OldBytes(data string) (size int64) {
	old, _ := oldStreams(data) // the conversion reports it
	for _, dir := range old {
		size += filestore.Size(string(dir))
	}
	return size
}

func createPlaceholder(data string) error {
	streams := filepath.Dir(placeholder(data))
	account := filepath.Dir(streams)
	for _, dir := range []string{filepath.Dir(account), account, streams, placeholder(data)} {
		if err := sys.MkdirDurably(dir); err != nil {
			return err
		}
	}
	return nil
}

// hasCommitted reports whether a data directory is between steps 4 and 6.
func hasCommitted(data string) (bool, error) {
	_, err := os.Lstat(marker(data, convertedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// RemoveFiles removes the old streams of a converted data directory. A standalone broker calls it before its server starts.
func RemoveFiles(data string) error {
	if committed, err := hasCommitted(data); !committed {
		return err
	}
	if err := sys.Fsync(logstore.Dir(data)); err != nil { // the process that renamed the file may have been killed
		return err
	}
	old, err := oldStreams(data)
	if err != nil {
		return err
	}
	for _, dir := range old {
		if err := os.RemoveAll(string(dir)); err != nil {
			return fmt.Errorf("remove a stream that has been converted: %w", err)
		}
	}
	if err := os.RemoveAll(filepath.Join(data, sparesDir)); err != nil {
		return err
	}
	if err := sys.Fsync(datadir.Streams(data)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// sparesDir has the copies of streams' configurations that a standalone broker has kept.
const sparesDir = "stream-configurations"

func spareOf(data, stream string) string { return filepath.Join(data, sparesDir, stream) }

// Finish creates the placeholder, and completes the conversion of a data directory if there was one. Call it at each start once the
// broker has joined its cluster, and before producers are admitted: a cluster's JetStream still has the old streams, and they capture the topics.
func Finish(ctx context.Context, data string, api *jsapi.Client) error {
	if err := createPlaceholder(data); err != nil {
		return err
	}
	if committed, err := hasCommitted(data); !committed {
		return err
	}
	if err := api.Await(ctx, "the removal of the converted streams", func() error { return removeAssignments(ctx, api) }); err != nil {
		return fmt.Errorf("remove the converted streams: %w", err)
	}
	if err := RemoveFiles(data); err != nil {
		return err
	}
	if err := os.RemoveAll(marker(data, settledFile)); err != nil {
		return err
	}
	if err := os.Remove(marker(data, convertedFile)); err != nil {
		return err
	}
	return sys.Fsync(logstore.Dir(data))
}

const (
	// removalBatch is the number of streams that are removed at once.
	removalBatch = 32
	// removalTimeout is short, because a stream without a leader may not answer, although it is removed.
	removalTimeout = time.Second
)

// removeAssignments returns jsapi.ErrNotYet unless JetStream had no old stream.
func removeAssignments(ctx context.Context, api *jsapi.Client) error {
	names, err := api.Names(ctx)
	names = slices.DeleteFunc(names, func(name string) bool { return !isOld(name) })
	if err != nil || len(names) == 0 {
		return err
	}
	for batch := range slices.Chunk(names, removalBatch) {
		limited, cancel := context.WithTimeout(ctx, removalTimeout)
		var calls sync.WaitGroup
		for _, name := range batch {
			calls.Go(func() { _ = api.Call(limited, "STREAM.DELETE."+name, nil, nil) }) // the next listing shows the result
		}
		calls.Wait()
		cancel()
	}
	return fmt.Errorf("%w: JetStream had %d of them, such as %s", jsapi.ErrNotYet, len(names), names[0])
}

// walkFiles calls each for the regular files below a directory that can be read.
func walkFiles(dir string, each func(path string, info fs.FileInfo)) {
	_ = filepath.WalkDir(dir, func(path string, file fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if info, err := file.Info(); err == nil && info.Mode().IsRegular() {
			each(path, info)
		}
		return nil
	})
}
