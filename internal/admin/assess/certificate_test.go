package assess

import (
	"strings"
	"testing"
	"time"

	"geomq/internal/admin/api"
)

func TestCertificateProblems(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for name, one := range map[string]struct {
		cert     api.Certificate
		critical bool
		says     string // empty if there is no problem
	}{
		"fresh":               {api.Certificate{Until: now.Add(31 * 24 * time.Hour)}, false, ""},
		"expires in a month":  {api.Certificate{Until: now.Add(29 * 24 * time.Hour)}, false, "expires on 2026-03-30"},
		"expired":             {api.Certificate{Until: now}, true, "expired on 2026-03-01"},
		"a newer one refused": {api.Certificate{Until: now.AddDate(1, 0, 0), Refused: "it is not for a"}, false, "was not reloaded: it is not for a"},
		"optional":            {api.Certificate{Until: now.AddDate(1, 0, 0), Optional: true, Clear: []string{"b:4222: it speaks no TLS yet"}}, false, "b:4222"},
	} {
		one.cert.Region, one.cert.Node = "us-east", "us-east-1"
		s := api.Status{At: now, Certificates: []api.Certificate{one.cert}}
		found := findProblems(s)
		if one.says == "" {
			if len(found) > 0 {
				t.Errorf("%s: %+v", name, found)
			}
			continue
		}
		if len(found) != 1 || found[0].Grave != one.critical || !strings.Contains(found[0].Text, one.says) || !strings.Contains(found[0].Text, "us-east/us-east-1") {
			t.Errorf("%s: %+v", name, found)
		}
	}
}
