package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// Links returns the links into region, as reported by `geomq link ls`.
func (r *Regions) Links(t testing.TB, region string) ([]api.Link, error) {
	t.Helper()
	var answer struct {
		Links []api.Link `json:"links"`
	}
	err := r.view(t, region, &answer, "link", "ls")
	var own []api.Link
	for _, l := range answer.Links {
		if string(l.To) == region {
			own = append(own, l)
		}
	}
	return own, err
}

// Link returns the link over which region replicates the log of origin.
func (r *Regions) Link(t testing.TB, region, origin string) (api.Link, error) {
	t.Helper()
	links, err := r.Links(t, region)
	for _, l := range links {
		if string(l.Origin) == origin && string(l.Log) == Log {
			return l, nil
		}
	}
	return api.Link{}, errors.Join(err, fmt.Errorf("%s has no link for the log of %s", region, origin))
}

// ledgers returns the keys in all nodes' ledgers by origin and offset. It skips unreachable nodes.
func (r *Regions) ledgers(t testing.TB) map[string]map[uint64]string {
	t.Helper()
	all := map[string]map[uint64]string{}
	for _, s := range r.sites {
		records, err := r.ledger(t, s.Name)
		if err != nil {
			t.Logf("the ledger of %s: %v", s.Name, err)
		}
		for _, record := range records {
			log, err := geo.ParseCommitLog(record.Log)
			if err != nil {
				t.Errorf("the ledger of %s names the log %q: %v", s.Name, record.Log, err)
				continue
			}
			if log.Log != Log {
				continue
			}
			origin := string(log.Origin)
			if all[origin] == nil {
				all[origin] = map[uint64]string{}
			}
			all[origin][uint64(record.Offset)] = record.Key
		}
	}
	return all
}

// republishTimeout includes the default dedupe_window, within which a broker refuses the IDs of its own orphans.
const republishTimeout = 3 * time.Minute

// checkRepublished returns an error if geomq has yet to republish an orphan of Log that needs no operator.
func checkRepublished(records []api.LedgerRecord) error {
	for _, r := range records {
		if log, _ := geo.ParseCommitLog(r.Log); log.Log == Log && r.Automatic && r.Again == nil {
			return fmt.Errorf("I14: %s is still open in the ledger of %s", r.ID, r.Region)
		}
	}
	return nil
}

// ledger returns a node's ledger, as reported by `geomq ledger ls`.
func (r *Regions) ledger(t testing.TB, node string) ([]api.LedgerRecord, error) {
	t.Helper()
	var page api.LedgerPage
	err := r.view(t, node, &page, "ledger", "ls", "--region", r.site(t, node).region, "--limit", "1000000")
	return page.Records, err
}

// view runs a command against a region and decodes its JSON output, even if the exit code is nonzero.
func (r *Regions) view(t testing.TB, region string, to any, command ...string) error {
	t.Helper()
	out, code := testkit.Run(t, append(command, "--json", "--admin", r.admin(region))...)
	at := strings.IndexByte(out, '{')
	if at < 0 {
		return fmt.Errorf("geomq %s exited with code %d:\n%s", strings.Join(command, " "), code, out)
	}
	err := json.NewDecoder(strings.NewReader(out[at:])).Decode(to)
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("geomq %s prints: %w\n%s", strings.Join(command, " "), err, out)
	}
	return nil
}

// AwaitLink waits until the link over which region replicates the log of origin satisfies the predicate.
func (r *Regions) AwaitLink(t testing.TB, timeout time.Duration, region, origin, want string, is func(api.Link) bool) api.Link {
	t.Helper()
	var found api.Link
	testkit.Await(t, timeout, func(context.Context) error {
		var err error
		if found, err = r.Link(t, region, origin); err != nil {
			return err
		}
		if !is(found) {
			return fmt.Errorf("link from %s to %s: want %s, got %s from %s (%s %s), refused %v",
				origin, region, want, found.State, found.From, found.Cause, found.Reason, found.Refused)
		}
		return nil
	})
	return found
}
