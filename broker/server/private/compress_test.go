package private

import (
	"os"
	"reflect"
	"testing"

	"geomq/geo"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// stoppedWithCompressedBlocks returns a stopped server with 100 messages, whose full blocks are compressed.
func stoppedWithCompressedBlocks(t *testing.T) *fileServer {
	s := startFileServer(t, t.TempDir(), -1)
	s.Compress()
	s.publish(t, 100)
	s.awaitCompressed(t, 1)
	natstest.Stop(s.server)
	return s
}

// checkAppends stores several blocks of messages, and checks that the files then have every message of the stream.
func (s *fileServer) checkAppends(t *testing.T) {
	t.Helper()
	s.publish(t, 1)
	_, newest := s.BlockNumbers()
	s.publish(t, 100)
	s.awaitCompressed(t, newest)
	end := EndOf(s)
	natstest.Stop(s.server)
	numbers, err := s.files.Blocks()
	must.NoError(t, err)
	var offsets []geo.Offset
	for _, number := range numbers {
		file, err := s.files.read(s.files.msgs(), number)
		must.NoError(t, err)
		for _, r := range file.records {
			offsets = append(offsets, geo.Offset(r.seq))
		}
	}
	if found := geo.RangesOf(offsets); !reflect.DeepEqual(found, geo.Ranges{{First: 1, Last: end}}) {
		t.Errorf("I1: the files have offsets %s of %d", found.List(), end)
	}
}

func TestTruncationKeepsCompressedMessages(t *testing.T) {
	for name, last := range map[string]uint64{"in a full block": 35, "in the newest block": 99} {
		t.Run(name, func(t *testing.T) {
			s := startFileServer(t, stoppedWithCompressedBlocks(t).dir, -1)
			defer natstest.Stop(s.server)
			s.Compress()
			must.NoError(t, s.Truncate(last))
			s.checkAppends(t)
		})
	}
}

func TestNothingIsAppendedToACompressedFile(t *testing.T) {
	for name, crash := range map[string]func(newest string) error{
		"missing successor": os.Remove,
		"empty successor":   func(newest string) error { return os.Truncate(newest, 0) },
		"torn successor":    func(newest string) error { return os.Truncate(newest, minRecord+1) },
	} {
		t.Run(name, func(t *testing.T) {
			s := stoppedWithCompressedBlocks(t)
			numbers, err := s.files.Blocks()
			must.NoError(t, err)
			newest := numbers[len(numbers)-1]
			must.NoError(t, DecompressNewest(s.files))
			if !s.files.Compressed(newest - 1) {
				t.Fatal("a file with an intact successor was decompressed")
			}
			must.NoError(t, crash(blockPath(s.files.msgs(), newest)))
			must.NoError(t, s.files.DropIndex())

			must.NoError(t, DecompressNewest(s.files))
			s = startFileServer(t, s.dir, -1)
			defer natstest.Stop(s.server)
			s.Compress()
			s.checkAppends(t)
		})
	}
}
