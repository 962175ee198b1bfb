package archive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/testkit/must"
)

// scripted is a storage with some logs. Each has its epochs, and then one character per offset: a letter is an entry with that
// subject, "-" has no entry, and "!" is corrupt. The time of an entry is its offset in seconds.
type scripted map[string]string

func (s scripted) streams() []string { return slices.Collect(maps.Keys(s)) }
func (s scripted) close() error      { return nil }

func (s scripted) open(_ context.Context, name string) (*stream, error) {
	epochs, script, _ := strings.Cut(s[name], " ")
	config := fmt.Appendf(nil, `{"name":%q,"metadata":{"geomq.role":"origin","geomq.epochs":%q}}`, name, epochs)
	opened := &stream{Stream: saved.Stream{Name: name, Role: saved.Origin, Config: config, First: 1, Last: geo.Offset(len(script))}}
	opened.read = func(_ context.Context, r geo.Range) logstore.Messages {
		return func(yield func(*entry.Entry, error) bool) {
			more := true
			for o := r.First; o <= r.Last && more; o++ {
				switch c := script[o-1]; c {
				case '-':
				case '!':
					more = yield(nil, damageAt(geo.Range{First: o, Last: o}, nil))
				default:
					more = yield(&entry.Entry{Offset: o, Time: second(o).Time.UnixNano(), Subject: []byte{c}}, nil)
				}
			}
		}
	}
	return opened, nil
}

func second(o geo.Offset) Bound { return Bound{Time: time.Unix(int64(o), 0)} }

// listing returns the subject and offset of each entry, and the offsets of each damage.
func listing(t *testing.T, source *Source, selection Selection) string {
	var words []string
	for e, err := range source.Entries(t.Context(), selection) {
		if damage, isDamage := errors.AsType[*DamageError](err); isDamage {
			words = append(words, "!"+damage.Offsets.List())
			continue
		}
		must.NoError(t, err)
		words = append(words, fmt.Sprint(string(e.Subject), e.Offset))
	}
	return strings.Join(words, " ")
}

func TestEntriesApplySelectionAndReportDamage(t *testing.T) {
	const whole = "1:0:1 "
	for name, c := range map[string]struct {
		log       string
		selection Selection
		want      string
	}{
		"offsets":                    {whole + "aaaaa", Selection{From: Bound{Offset: 2}, To: Bound{Offset: 3}}, "a2 a3"},
		"times":                      {whole + "aaaaa", Selection{From: second(2), To: second(4)}, "a2 a3 a4"},
		"subject":                    {whole + "abab", Selection{Subject: "b"}, "b2 b4"},
		"holes without a reason":     {whole + "-a-a-", Selection{}, "!1 a2 !3 a4 !5"},
		"gap between epochs":         {"1:0:1,2:1:4 a--a", Selection{}, "a1 a4"},
		"damage may match":           {whole + "a!b", Selection{Subject: "b"}, "!2 b3"},
		"damage outside the offsets": {whole + "!aa!", Selection{From: Bound{Offset: 2}, To: Bound{Offset: 3}}, "a2 a3"},
		"damage outside the times":   {whole + "!aaa!", Selection{From: second(3), To: second(3)}, "a3"},
		"damage next to the times":   {whole + "a!a!a", Selection{From: second(3), To: second(3)}, "!2 a3 !4"},
	} {
		c.selection.Log = "ORDERS"
		if got := listing(t, &Source{storage: scripted{"ORDERS@east": c.log}}, c.selection); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestBucketHasDamageOnlyWhereItIsCorrupt(t *testing.T) {
	const name = "KV1=conf@east"
	selection := Selection{Part: must.Get(geo.ParseCommitLog(name))(t)}
	if got, want := listing(t, &Source{storage: scripted{name: "1:0:1 a-a!a"}}, selection), "a1 a3 !4 a5"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The key moves from queue 1 to queue 0 when the number of queues changes.
func TestEntriesOfEarlierGenerationsComeFirst(t *testing.T) {
	source := &Source{storage: scripted{
		"ORDERS-0@east": "1:0:1,2:1:3:1:2:0 a-k",
		"ORDERS-1@east": "1:0:1,2:2:4:1:2:0 kk-b",
		"ORDERS-0@west": "1:0:1 w",
		"OTHER@east":    "1:0:1 x",
	}}
	if got, want := listing(t, source, Selection{Log: "ORDERS"}), "a1 k1 k2 k3 b4 w1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := listing(t, source, Selection{Log: "ORDERS", Origins: []geo.Region{"west"}}); got != "w1" {
		t.Errorf("got %q from one origin", got)
	}
}

func TestPatchesReplaceStoredEntries(t *testing.T) {
	source := &Source{storage: scripted{"ORDERS@east": "1:0:1 aa!a-"}}
	selection := Selection{Log: "ORDERS"}
	p := must.Get(source.Select(t.Context(), selection))(t)[0]
	for _, offset := range []geo.Offset{2, 3, 5} {
		p.patched = append(p.patched, entry.Entry{Offset: offset, Subject: []byte("p")})
	}
	if got, want := listing(t, source, selection), "a1 p2 p3 a4 p5"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
