//go:build slow && stores

package stores

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/archive"
)

// readOffline returns the entries of a part up to an offset, and false if the source does not have the part.
func readOffline(t *testing.T, source *archive.Source, id geo.CommitLog, last uint64) (all []message, found bool) {
	t.Helper()
	for e, err := range source.Entries(t.Context(), archive.Selection{Part: id, To: archive.Bound{Offset: geo.Offset(last)}}) {
		if errors.Is(err, archive.ErrNoLog) {
			return nil, false
		}
		must.NoError(t, err)
		r := e.Received(time.Now())
		all = append(all, message{uint64(r.Offset), r.Time, r.Subject, r.Header, slices.Clone(r.Body)})
	}
	return all, true
}

// checkOffline requires that the backup of each region, or some of its directories, has each of its parts whole.
func (c *contents) checkOffline(t *testing.T, region string, sources ...*archive.Source) {
	t.Helper()
	for _, s := range c.Streams {
		id, notLog := geo.ParseLogOrView(s.Name)
		if notLog != nil || !slices.Contains(s.Regions, region) {
			continue
		}
		if strings.HasSuffix(t.Name(), "-killed") && string(id.Origin) != region { // its last messages were not replicated
			continue
		}
		differs := errors.New("no source has it")
		for _, source := range sources {
			got, found := readOffline(t, source, id, s.Last)
			switch {
			case !found || differs == nil:
			case s.Digests == nil:
				differs = compareLines(describe(got), s.Entries)
			default: // those digests are of the stored form
				differs = compareOffsets(got, s.Digests)
			}
		}
		if differs != nil {
			t.Errorf("%s in %s (%v): %v", s.Name, region, sources, differs)
		}
	}
}

func compareOffsets(got []message, digests map[uint64]string) error {
	for offset, digest := range digests {
		if has := slices.ContainsFunc(got, func(m message) bool { return m.offset == offset }); has != (digest != "") {
			return errors.New("its entries are at other offsets")
		}
	}
	return nil
}

func TestSlowStoredFixturesAreReadOffline(t *testing.T) {
	t.Parallel()
	for _, f := range must.Get(os.ReadDir("testdata"))(t) {
		t.Run(f.Name(), func(t *testing.T) {
			want := loadContents(t, f.Name())
			files := t.TempDir()
			must.NoError(t, unpack(filepath.Join("testdata", f.Name()), files))
			for _, region := range regions {
				var sources []*archive.Source
				for _, data := range must.Get(filepath.Glob(filepath.Join(files, region+"*")))(t) {
					source := must.Get(archive.OpenDirectory(data))(t)
					defer source.Close()
					sources = append(sources, source)
				}
				want.checkOffline(t, region, sources...)
				if want.Backup {
					source := must.Get(archive.OpenBackup(t.Context(), filepath.Join(files, backupsDir, region), "", ""))(t)
					defer source.Close()
					want.checkOffline(t, region, source)
				}
			}
		})
	}
}
