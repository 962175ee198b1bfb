//go:build slow && mutation

package mirror

import (
	"testing"

	"geomq/internal/testkit"
)

// mutant is a deliberate bug, and the package whose tests must detect it.
type mutant struct {
	name     string
	file     string // relative to the module root
	old, new string
	pkg      string
	by       string // the test that detects it, without "Test"; empty runs all tests
}

const (
	links   = "./mirror"
	entries = "./geo/entry"
)

var mutations = []mutant{
	{"the frame's number is not checked", "mirror/sinkflow.go", "case f.Number != s.nextFrame:", "case false:", links, "EachFaultIsCountedUnderItsCause"},
	{"the frame's offset is not checked", "mirror/sinkflow.go", "case f.First > s.handed+1:", "case false:", links, ""},
	{"overlap is applied again", "mirror/sinkflow.go", "Skip: skip, Without", "Skip: 0 * skip, Without", links, ""},
	{"credit is not checked by the sink", "mirror/sinkflow.go", "return s.received+size <= s.granted || s.granted >= s.received+s.lowestFirst", "return true", links, ""},
	{"credit is granted for bytes that the rate limiter has not released", "mirror/pace.go", "s.received-s.Unpaid()+s.window()", "s.received+s.window()", links, "RateLimitIsExact"},
	{"credit is ignored by the source", "mirror/sourceflow.go", "return alone || s.bytes+size <= s.granted", "return alone || true", links, "CreditBoundsBytesInFlight"},
	{"a frame is dropped", "mirror/sourceflow.go", "return append(actions, Send{f})", "if s.number%7 == 3 {\n\t\treturn actions\n\t}\n\treturn append(actions, Send{f})", links, "ReplicaMatchesOriginUnderNetworkFaults"},
	{"a frame is dropped and its number too", "mirror/sourceflow.go", "return append(actions, Send{f})", "if f.Number == 3 {\n\t\ts.number--\n\t\treturn actions\n\t}\n\treturn append(actions, Send{f})", links, "ConflictingDeletionNumberHaltsLink"},
	{"a frame is sent twice", "mirror/sourceflow.go", "return append(actions, Send{f})", "if f.Number == 2 {\n\t\treturn append(actions, Send{f}, Send{f})\n\t}\n\treturn append(actions, Send{f})", links, "ReplicaMatchesOriginUnderNetworkFaults"},
	{"two frames are swapped", "mirror/sourceflow.go", "s.number++\n\ts.bytes += uint64(f.Raw)", "s.number ^= 1\n\ts.bytes += uint64(f.Raw)", links, "ReplicaMatchesOriginUnderNetworkFaults"},
	{"the session is ignored by the sink", "mirror/sink.go", "if m.Of() != s.cfg.Session {", "if false {", links, "EachFaultIsCountedUnderItsCause"},
	{"the session is ignored by the source", "mirror/source.go", "|| m.Of() != s.hello.Session {", "{", links, "SourceScripts"},
	{"the digest at the handshake is ignored", "mirror/sourceopen.go", "*h.Last != *s.held.Digest {", "false {", links, "HandshakeDetectsDivergedLastEntry"},
	{"the replica may be ahead", "mirror/sourceopen.go", "if h.From > extent.Last+1 {", "if false {", links, "SourceScripts"},
	{"a trimmed range is jumped", "mirror/sourceopen.go", "if h.From < extent.First {", "if false {", links, "SourceScripts"},
	{"the loss of the last frame is not detected", "mirror/sinkflow.go", "if m.Frames != s.nextFrame-1 ||", "if", links, "ReplicaMatchesOriginUnderNetworkFaults"},
	{"a lost seal", "mirror/sinkflow.go", "if m.From != s.noted || block < m.From {", "if false {", links, "EachFaultIsCountedUnderItsCause"},
	{"trimming goes beyond what was applied", "mirror/sinkflow.go", "first := min(s.head.First, s.applied+1)", "first := s.head.First", links, "SinkScripts"},
	{"the checksum is not checked", "mirror/codec.go", "if crc32.Checksum(body, castagnoli) != binary.LittleEndian.Uint32(sum) {", "if sum == nil {", links, "ReplicaMatchesOriginUnderNetworkFaults"},
	{"the wrong block is sealed", "mirror/sealer_run.go", "Block: d.block, Absent", "Block: d.block + 1, Absent", links, "ReplicaMatchesOriginUnderNetworkFaults"},
	{"a hole is sealed", "mirror/sealer_run.go", "case len(missing) > 0:", "case false:", links, "UnexplainedHoleHaltsLink"},
	{"the seal's digest is not compared", "mirror/sums.go", "if len(missing) == 0 && d.sum() == entry.Digest(seal.Digest) {", "if len(missing) == 0 {", links, "SealDetectsDivergedEntry"},
	{"a block is compared before it is applied", "mirror/sinkflow.go", "s.seals[0].Block.Range().Last <= s.applied {", "true {", links, "SinkScripts"},
	{"an empty header becomes none", "mirror/frame.go", "if header == nil {", "if len(header) == 0 {", links, "ConflictingDeletionNumberHaltsLink"},
	{"a missing header becomes empty", "mirror/unpack.go", "e.Header = c.header\n\t}", "}\n\te.Header = append([]byte{}, c.header...)", links, "ConflictingDeletionNumberHaltsLink"},
	{"a source reports missing offsets as a hole", "mirror/sourceflow.go", "known, left := s.known.explain(jump)", "known, left := []Hole{{First: jump.First, Last: jump.Last, Why: WhyDeletion}}, geo.Range{First: 1}", links, "NewEpochIsAdoptedWhileStreaming"},
	{"skipped offsets are checked against a stale Look", "mirror/sourceflow.go", "case s.looking: // started before the skipped offsets were found\n\t\ts.recheck = true", "case s.looking: // started before the skipped offsets were found\n\t\ts.checkingGap = true", links, "SourceScripts"},
	{"a control log's new epoch is mistaken for compaction", "mirror/sourceflow.go", "if s.known.compacted && jump.Last >= s.held.Extent.Last && !s.gapChecked {", "if false {", links, "ControlLogEpochIsNotMistakenForCompaction"},
	{"a hole at the log's end is not sent", "mirror/sourceflow.go", "if left.Len() > 0 {\n\t\treturn actions\n\t}\n\treturn s.sendHoles", "if left.Len() < 1<<60 {\n\t\treturn actions\n\t}\n\treturn s.sendHoles", links, "EmptyEpochIsReplicated"},
	{"deletions are sent after the frames that need them", "mirror/sourceflow.go", "if !s.hasCredit(deletionSize(&s.unsentDeletions[0])) {\n\t\t\treturn actions", "if !s.hasCredit(deletionSize(&s.unsentDeletions[0])) {\n\t\t\tbreak", links, ""},
	{"only the first page of deletions is sent", "mirror/sourceflow.go", "s.more = len(deletions) >= deletionPageSize", "s.more = false", links, "NewReplicaReceivesEarlierDeletions"},
	{"a stale relay counts as a contradiction", "mirror/sourceopen.go", "cause = CauseStale", "cause = CauseEpochs", links, "SourceScripts"},
	{"a source keeps streaming after an epoch change", "mirror/source.go", "if extent.Epochs.String() != s.held.Extent.Epochs.String() {", "if false {", links, "NewEpochIsAdoptedWhileStreaming"},
	{"a stalled source continues", "mirror/stall.go", "return now-s.since >= stallTimeout", "return false", links, "SourceScripts"},
	{"a source that is verifying a block counts as stalled", "mirror/stall.go", "|| s.batches != s.known", "", links, "SourceScripts"},
	{"an unverified hole is accepted", "mirror/sinkflow.go", "known, left := s.known.explain(m.Range())\n\tif left.Len() > 0 {", "known, left := s.known.explain(m.Range())\n\tknown = []Hole{*m}\n\tif left.Len() > 1<<60 {", links, "SinkAcceptsOnlyVerifiableHoles"},
	{"entries between two epochs are taken", "mirror/sinkflow.go", "case len(between) > 0:", "case false:", links, "SinkAcceptsOnlyVerifiableHoles"},
	{"deleted entries in flight are shown", "mirror/sinkflow.go", "Skip: skip, Without: without}", "Skip: skip, Without: without[len(without):]}", links, "RecordedButUnexecutedDeletionIsApplied"},
	{"a deletion may be left out", "mirror/sinkflow.go", "case m.Deletion.Number != max(s.deletions+1, s.firstDeletion):", "case m.Deletion.Number <= s.deletions:", links, "SinkScripts"},
	{"replicas follow a relay's first offset", "mirror/sinkflow.go", "s.holder != s.cfg.Log.Origin || first", "first", links, "SinkScripts"},
	{"a replica beyond a new epoch continues", "mirror/sinkopen.go", "s.initial.Last >= m.Epochs[len(ours)].First {", "s.initial.Last > 1<<60 {", links, "SinkScripts"},
	{"nothing is retired", "mirror/sinkadopt.go", "if a.Retire.Len() > 0 {", "if a.Retire.Len() > 1<<60 {", links, "OrphanedEntriesMoveToLedger"},
	{"seals of retired entries stay", "mirror/sinkadopt.go", "if err := s.replica.DropSeals(ctx, a.Last); err != nil {", "if err := error(nil); err != nil {", links, "OrphanedEntriesMoveToLedger"},
	{"the epochs are recorded before the entries are retired", "mirror/sinkadopt.go", "if a.Retire.Len() > 0 {", "if err := s.replica.SetEpochs(ctx, a.Epochs); err != nil {\n\t\treturn err\n\t}\n\tif a.Retire.Len() > 0 {", links, "OrphanedEntriesMoveToLedger"},
	{"resurrected entries stay", "mirror/sinkadopt.go", "if a.Mend {", "if false {", links, "ResurrectedEntriesAreRemovedAgain"},
	{"a deletion overtakes the entries it names", "mirror/apply.go", "newest := min(s.handed, d.Offsets[len(d.Offsets)-1])", "newest := min(0, d.Offsets[len(d.Offsets)-1])", links, "DeletionWaitsForInFlightEntries"},
	{"a replica that ends in a hole waits for its entry", "mirror/replica_state.go", "if !h.compacted && h.covers(geo.Range{First: offset, Last: offset}) {", "if false {", links, "EmptyEpochIsReplicated"},
	{"a payload may expand without bound", "mirror/compress.go", "dst[:0:raw]", "nil", links, ""},
	{"escapes are forgotten", "geo/entry/header.go", "return hasPrefixFold(rest, \"nats-\") || hasPrefixFold(rest, \"geomq-\")", "return false", entries, "GeomqHeadersCannotBeForged"},
	{"geomq's headers are not escaped", "geo/entry/header.go", " || hasPrefixFold(rest, \"geomq-\")", "", entries, "GeomqHeadersCannotBeForged"},
	{"escapes are not injective", "geo/entry/header.go", "for hasPrefixFold(rest, escape) {", "for false {", entries, "GeomqHeadersCannotBeForged"},
	{"the fence names another offset", "geo/entry/stored.go", "uint64(e.Offset)-1, 10)", "uint64(e.Offset), 10)", entries, "GeomqHeadersCannotBeForged"},
	{"an empty header and none have one digest", "geo/entry/entry.go", "headerLen = ^uint64(0)", "headerLen = 0", entries, "DigestCoversEveryField"},
	{"a resend counts as fresh", "dedupe/recent.go", "case e.Offset <= r.last:", "case false:", "./dedupe", "RecentClassifiesEntries"},
	{"a conflict counts as a resend", "dedupe/recent.go", "if r.ring[at].digest != digest {", "if false {", "./dedupe", "RecentClassifiesEntries"},
}

// TestSlowMutationsAreDetected applies one mutation at a time and expects the tests to fail.
func TestSlowMutationsAreDetected(t *testing.T) {
	for _, pkg := range []string{links, entries, "./dedupe"} {
		testkit.MutationBaseline(t, arguments(pkg, ".")...)
	}
	for _, m := range mutations {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			tests := "."
			if m.by != "" {
				tests = "^Test" + m.by + "$"
			}
			t.Log(testkit.DetectMutation(t, m.file, m.old, m.new, arguments(m.pkg, tests)...))
		})
	}
}

// arguments sets a timeout, because some mutations make the tests hang.
func arguments(pkg, tests string) []string {
	args := []string{"-failfast", "-short", "-timeout", "50s", "-run", tests, pkg}
	if pkg == links {
		args = append(args, "-chaos.runs", "20")
	}
	return args
}
