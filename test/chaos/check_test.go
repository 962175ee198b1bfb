package chaos

import (
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/geo"
)

func entry(offset uint64, key string) StoredEntry {
	return StoredEntry{Offset: offset, Key: key, What: DigestMessage("s", key, nil)}
}

func republished(offset uint64, key string, former uint64) StoredEntry {
	e := entry(offset, key)
	e.Republished.Offset = former
	return e
}

// fourAcked is the history of four entries that were published and acknowledged.
func fourAcked() (*History, []StoredEntry) {
	h := NewHistory()
	good := []StoredEntry{entry(1, "1"), entry(2, "2"), entry(3, "3"), entry(4, "4")}
	for _, e := range good {
		h.Sent(e.Key)
		h.Acked(e.Key, e.Offset)
	}
	return h, good
}

// All other tests rely on the checker, so each kind of violation is tested once.
func TestCheckerDetectsEachViolation(t *testing.T) {
	_, good := fourAcked()
	for _, c := range []struct {
		name, want string
		holds      []StoredEntry
		before     func(*History)
	}{
		{name: "nothing", holds: good},
		{"beginning lost", "I1: r is missing 1 acknowledged messages at offsets 1, before its first offset 2 (prefix)", good[1:], nil},
		{"middle lost", "I1: r is missing 2 acknowledged messages at offsets 2–3, inside the log (middle)", []StoredEntry{good[0], good[3]}, nil},
		{"end lost", "I1: r is missing 2 acknowledged messages at offsets 3–4, after its last offset 2 (postfix)", good[:2], nil},
		{"all lost", "I1: r is missing 4 acknowledged messages at offsets 1–4, after its last offset 0 (postfix)", nil, nil},
		{"gap", "I5: r shows offset 3 after 1", []StoredEntry{good[0], good[2], good[3]}, nil},
		{"twice", "I2: r holds key 4 at offset 4 and at 5", append(good[:4:4], entry(5, "4")), nil},
		{"never published", `I2: r holds key "9" at offset 5, which nobody published`, append(good[:4:4], entry(5, "9")), nil},
		{"republished twice and out of order", "", append(good[:4:4], republished(5, "2", 9), republished(6, "2", 9)), nil},
		{"republished, but never published", `I2: r holds key "9" at offset 5, which nobody published`, append(good[:4:4], republished(5, "9", 9)), nil},
		{"republished as another message", "I2: r holds 2 at offset 5 as the orphan of offset 3", append(good[:4:4], republished(5, "2", 3)), nil},
		{"out of order", "I3: r holds 2 at offset 3 after a later message", []StoredEntry{good[0], entry(2, "3"), entry(3, "2"), good[3]}, nil},
		{"wrong offset", "I4: r holds 3 at offset 2, but it was acknowledged at 3", []StoredEntry{good[0], entry(2, "3"), entry(3, "2"), good[3]}, nil},
		{"changed since it was read", "I4/I5: the entry at offset 2 differs between r and elsewhere (read at ", good,
			func(h *History) { h.RecordRead("elsewhere", 2, Digest{1}) }},
		{"shown twice, differently", "I4/I5: the entry at offset 2 differs between elsewhere (read at ", good,
			func(h *History) { h.RecordRead("r", 2, good[1].What); h.RecordRead("elsewhere", 2, Digest{1}) }},
		{"shown and gone", "I5: no region holds offsets 5", good,
			func(h *History) { h.RecordRead("elsewhere", 5, Digest{1}) }},
		{"acknowledged twice", "I2: key 2 was acknowledged at offset 2 and at 7", good,
			func(h *History) { h.Acked("2", 7); h.Acked("2", 2) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			h, _ := fourAcked()
			if c.before != nil {
				c.before(h)
			}
			wantViolation(t, c.want, h.Check([]LogCopy{{Region: "r", Entries: c.holds}}, positionOf))
		})
	}
}

func wantViolation(t *testing.T, want string, err error) {
	t.Helper()
	switch {
	case want == "" && err != nil:
		t.Errorf("unexpected violation: %v", err)
	case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
		t.Errorf("want %q, got %v", want, err)
	}
}

// A hole is allowed if the epoch table or the test lists it.
func TestCheckerAllowsDeclaredHoles(t *testing.T) {
	h, good := fourAcked()
	h.Sent("5")
	h.Acked("5", 105)
	second := geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: 4, First: 105}}
	holds := append(good[:4:4], entry(105, "5"))
	wantViolation(t, "", h.Check([]LogCopy{{Region: "r", Entries: holds, Epochs: second}}, positionOf))
	wantViolation(t, "I5: r shows offset 105 after 4", h.Check([]LogCopy{{Region: "r", Entries: holds, Epochs: geo.FirstEpochs()}}, positionOf))
	wantViolation(t, "I4: the epochs are", h.Check([]LogCopy{{Region: "r", Entries: holds, Epochs: second},
		{Region: "s", Entries: holds, Epochs: geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: 4, First: 104}}}}, positionOf))
	_, err := h.Evaluate([]LogCopy{{Region: "r", Entries: holds}}, CheckOptions{Holes: geo.Ranges{{First: 5, Last: 104}}})
	wantViolation(t, "", err)
	_, err = h.Evaluate([]LogCopy{{Region: "r", Entries: holds}}, CheckOptions{Holes: geo.Ranges{{First: 4, Last: 104}}})
	wantViolation(t, "I5: r holds an entry at offset 4, which should be a hole", err)
}

func TestCheckerOrdersPerProducer(t *testing.T) {
	h := NewHistory()
	opts := CheckOptions{Order: func(key string) int { return positionOf(lineOf(key)) }, Producer: func(key string) string { return key[:1] }}
	for _, c := range []struct{ want, third string }{{"", "a-3"}, {"I3: r holds a-1 at offset 3 after a later message", "a-1"}} {
		_, err := h.Evaluate([]LogCopy{{Region: "r", Entries: []StoredEntry{entry(1, "a-2"), entry(2, "b-1"), entry(3, c.third)}}}, opts)
		wantViolation(t, c.want, err)
		h = NewHistory()
	}
}

// Entries that a disk lost before they were read in another region are counted. All others must be in the log or a
// ledger.
func TestCheckerCountsDiskLosses(t *testing.T) {
	began := time.Now()
	lossy := func() (*History, []StoredEntry) {
		h, good := fourAcked()
		h.RecordRead("replica", 1, good[0].What)
		h.RecordRead("replica", 2, good[1].What)
		h.RecordDiskLoss(h.Origin, began.Add(-time.Minute))
		return h, good
	}
	h, good := lossy()
	account, err := h.Evaluate([]LogCopy{{Region: "r", Entries: good[:2]}}, CheckOptions{})
	wantViolation(t, "", err)
	if want := (geo.Ranges{{First: 3, Last: 4}}); !slices.Equal(account.Lost, want) {
		t.Errorf("lost offsets: got %v, want %v", account.Lost, want)
	}
	h, good = lossy()
	_, err = h.Evaluate([]LogCopy{{Region: "r", Entries: good[:1]}}, CheckOptions{})
	wantViolation(t, "I1: r is missing 1 acknowledged messages at offsets 2, after its last offset 1 (postfix)", err)
	h, good = lossy()
	account, err = h.Evaluate([]LogCopy{{Region: "r", Entries: good[:1]}}, CheckOptions{Ledger: map[uint64]string{2: "2", 3: "3"}})
	wantViolation(t, "", err)
	if account.Ledger != 2 || account.Lost.Len() != 1 {
		t.Errorf("the account is %+v", account)
	}
	h, good = lossy()
	_, err = h.Evaluate([]LogCopy{{Region: "r", Entries: good[:2]}}, CheckOptions{Ledger: map[uint64]string{2: "2", 3: "3"}, ExactLedger: true})
	wantViolation(t, `I8: a ledger holds "2" at offset 2, where the log has an entry`, err)
	h, good = lossy()
	_, err = h.Evaluate([]LogCopy{{Region: "r", Entries: good[:2]}}, CheckOptions{Ledger: map[uint64]string{4: "3"}})
	wantViolation(t, `I4: a ledger holds "3" at offset 4, but 4 was acknowledged there`, err)
	h, good = lossy()
	_, err = h.Evaluate([]LogCopy{{Region: "r", Entries: good[:2]}, {Region: "s", Entries: good[:3]}}, CheckOptions{})
	wantViolation(t, "I1: r is missing 1 acknowledged messages at offsets 3, after its last offset 2 (postfix)", err)
}

// A region that lost its tail continues at higher offsets. The offsets in between do not count as observed.
func TestObserverRollsBackOnlyLostOffsets(t *testing.T) {
	w := &observer{}
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	for i := 1; i <= 10; i++ {
		w.saw(geo.Offset(i), at(i))
	}
	w.rollBack(at(7))
	for _, o := range []geo.Offset{1, 2, 3, 100, 101, 1, 2, 102} { // restarts from the beginning and skips a hole
		w.saw(o, at(20))
	}
	if want := (geo.Ranges{{First: 1, Last: 6}, {First: 100, Last: 102}}); !slices.Equal(w.shown, want) {
		t.Errorf("observed %v, want %v", w.shown, want)
	}
	w.rollBack(time.Time{})
	if len(w.shown) > 0 {
		t.Errorf("observed %v after a total loss", w.shown)
	}
}
