package broker

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// chunkBytes returns the size of the parts' files in the directory of a stopped broker.
func chunkBytes(t *testing.T, data string) (size int64) {
	t.Helper()
	must.NoError(t, filepath.WalkDir(logstore.Dir(data), func(path string, file fs.DirEntry, err error) error {
		if err == nil && !file.IsDir() && strings.Contains(path, "/parts/") {
			size += must.Get(os.Stat(path))(t).Size()
		}
		return err
	}))
	return size
}

func TestLogsAreCompressedUnlessConfiguredOtherwise(t *testing.T) {
	t.Parallel()
	const entries, bodySize = 1000, 1000
	cfg := testConfig(t, "eu-west")
	all := makeEntries(1, 3*entries)
	for i := range all {
		all[i].Body = bytes.Repeat([]byte("x"), bodySize)
	}
	var before int64
	for round, compressed := range []func(geo.CommitLog) bool{nil, func(geo.CommitLog) bool { return false }, func(geo.CommitLog) bool { return true }} {
		cfg.Compressed = compressed
		b := openBroker(t, cfg)
		l := openReplica(t, b, 1)
		last := geo.Offset(round * entries)
		appendAll(t, l, logstore.AppenderConfig{Last: last}, all[last:last+entries])
		sameEntries(t, readTo(t, l, 1, last+entries), all[:last+entries])
		b.Close()

		size := chunkBytes(t, cfg.Data)
		wantRaw := compressed != nil && !compressed(orders)
		if raw := size-before > entries*bodySize*9/10; raw != wantRaw {
			t.Errorf("in round %d, %d bytes of bodies take %d bytes", round, entries*bodySize, size-before)
		}
		before = size
	}
}

func TestAccountInfoIncludesLogs(t *testing.T) {
	forBothTopologies(t, func(t *testing.T, clustered bool) {
		r := openGroupRegion(t, clustered)
		r.publish(1, 2, 3)
		bytes := extentOf(t, r.log).Bytes * uint64(len(r.brokers))
		for _, b := range r.brokers {
			js := must.Get(testkit.JetStream(connect(t, b)))(t)
			testkit.Await(t, time.Minute, func(ctx context.Context) error {
				account, err := js.AccountInfo(ctx)
				if err == nil && (account.Store != bytes || account.Streams != 1 || account.Consumers != 1) {
					err = fmt.Errorf("the account has %+v, want %d bytes, one stream and one consumer", account.Tier, bytes)
				}
				return err
			})
		}
	})
}
