package backup_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/internal/tool/backup"
)

func TestNewestFailsIfLatestIndexIsUnreadable(t *testing.T) {
	t.Parallel()
	const whole, cut = "20260102T000000Z-east-000002", "20260103T000000Z-us-east-000003"
	in := openStore(t, t.TempDir())
	for name, text := range map[string]string{
		"20260101T000000Z-east-000001": `{"format":`,
		whole:                          `{"format":1,"id":"` + whole + `","region":{"region":"east"}}`,
		cut:                            `{"format":`,
		"README.txt":                   "ask the platform team",
	} {
		if err := in.Put(t.Context(), "backups/"+name, strings.NewReader(text), -1); err != nil {
			t.Fatal(err)
		}
	}
	if x, err := backup.Newest(t.Context(), in, "east"); err != nil || x.ID != whole {
		t.Errorf("unreadable indexes of an older backup and of another region must be ignored: %v, %v", x, err)
	}
	for _, region := range []geo.Region{"", "us-east"} {
		if _, err := backup.Newest(t.Context(), in, region); !errors.Is(err, backup.ErrDamaged) || !strings.Contains(err.Error(), cut) {
			t.Errorf("of region %q: %v", region, err)
		}
	}
	if regions, err := backup.Regions(t.Context(), in); err != nil || !slices.Equal(regions, []geo.Region{"east", "us-east"}) {
		t.Errorf("regions with a backup: %v, %v", regions, err)
	}
}
