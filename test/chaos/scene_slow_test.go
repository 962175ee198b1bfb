//go:build slow

package chaos

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// `geomq dev --scene region-loss` stays within its bounds, loses nothing, and reports consistent figures.
func TestSlowRegionLossScene(t *testing.T) {
	p := testkit.Start(t, "dev", "--scene", "region-loss", "--json", "--ports", "random", "--data", t.TempDir())
	p.Wait(t, 6*time.Minute)
	progress, document, _ := strings.Cut(p.Output(), "\n{")
	if p.ExitCode() != 0 {
		t.Errorf("exit code %d:\n%s", p.ExitCode(), p.Output())
	}
	var report struct {
		Scene, Region string
		Steps         []struct {
			What  string
			After float64 `json:"after_s"`
			Bound float64 `json:"bound_s"`
		}
		Acknowledged, Lost, Twice int
		Worked                    int `json:"worked_on"`
		Allowed                   int `json:"twice_allowed"`
		Missed                    []string
	}
	if err := json.NewDecoder(strings.NewReader("{" + document)).Decode(&report); err != nil {
		t.Fatalf("%v after\n%s", err, progress)
	}
	bounds := 0
	for _, s := range report.Steps {
		if s.What == "" || s.After <= 0 || s.Bound > 0 && s.After > s.Bound {
			t.Errorf("%+v", s)
		}
		if s.Bound > 0 {
			bounds++
		}
	}
	if report.Scene != "region-loss" || report.Region != "us-east" || len(report.Steps) != 5 || bounds != 2 ||
		report.Acknowledged == 0 || report.Worked != report.Acknowledged || report.Lost != 0 || report.Twice > report.Allowed || len(report.Missed) > 0 {
		t.Errorf("%+v", report)
	}
	t.Logf("%+v", report)
}
