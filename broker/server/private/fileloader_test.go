package private

import (
	"bytes"
	"os"
	"testing"

	"pgregory.net/rapid"

	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// A FileLoader returns exactly the server's messages from intact files, and never a wrong message from a damaged file.
func TestFileLoaderMatchesServer(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		dir := t.TempDir()
		defer os.RemoveAll(dir)
		s := startFileServer(rt, dir, -1)
		defer natstest.Stop(s.server)
		s.publish(rt, 70)
		must.NoError(rt, s.SkipMsgs(71, 3))
		s.publish(rt, 50)
		for _, seq := range rapid.SliceOfN(rapid.Uint64Range(1, 123), 0, 5).Draw(rt, "deleted") {
			_, _ = s.RemoveMsg(seq) // it may be skipped, or drawn twice
		}
		stored := map[uint64]*Message{}
		s.each(rt, ">", func(m *Message) { stored[m.Sequence] = m })
		damaged := rapid.Bool().Draw(rt, "damaged")
		if damaged {
			damage(rt, blockPath(s.files.msgs(), 2))
		}

		loader := NewFileLoader(s.Store)
		loader.chunk = loader.chunk[:rapid.IntRange(minRecord, 5000).Draw(rt, "chunk")]
		var got Message
		for seq := rapid.Uint64Range(1, 123).Draw(rt, "from"); seq <= 124; seq++ {
			want := stored[seq]
			if !loader.Load(seq, &got) {
				inDamagedFile := damaged && loader.block.number == 2
				if want != nil && !inDamagedFile {
					rt.Fatalf("message %d was not loaded", seq)
				}
				continue
			}
			if want == nil || got.Sequence != seq || got.Time != want.Time || !bytes.Equal(checksummed(&got), checksummed(want)) {
				rt.Fatalf("message %d is %+v, want %+v", seq, got, want)
			}
			// The checksum does not cover the lengths of the subject and the header. Only a seal reveals damage to those.
			if !damaged && (got.Subject != want.Subject || !bytes.Equal(got.Header, want.Header)) {
				rt.Fatalf("message %d is split into %+v, want %+v", seq, got, want)
			}
		}
	})
}

// After a failed fsync, the block and its file have a message that the store has not counted, and that a restart may lose.
func TestFileLoaderStopsAtTheEndOfTheStore(t *testing.T) {
	s := startFileServer(t, t.TempDir(), -1)
	defer natstest.Stop(s.server)
	s.publish(t, 3)
	s.mu.Lock()
	s.state.LastSeq = 2
	s.mu.Unlock()
	loader := NewFileLoader(s.Store)
	for seq, want := range []bool{1: true, 2: true, 3: false} {
		if got := seq > 0 && loader.Load(uint64(seq), new(Message)); got != want {
			t.Errorf("Load(%d) = %v", seq, got)
		}
	}
}

func checksummed(m *Message) []byte {
	return bytes.Join([][]byte{m.SubjectBytes(), m.Header, m.Body}, nil)
}
