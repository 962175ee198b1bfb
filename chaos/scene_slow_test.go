//go:build slow

package chaos

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"geomq/geotest"
)

// `geomq dev --scene region-loss` stays within its bounds, loses nothing, and reports consistent figures.
func TestSlowSceneOfALostRegion(t *testing.T) {
	p := geotest.Start(t, "dev", "--scene", "region-loss", "--json", "--ports", "random", "--data", t.TempDir())
	p.Wait(t, 6*time.Minute)
	progress, document, _ := strings.Cut(p.Output(), "\n{")
	if p.ExitCode() != 0 {
		t.Errorf("exit code %d:\n%s", p.ExitCode(), p.Output())
	}
	var told struct {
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
	if err := json.NewDecoder(strings.NewReader("{" + document)).Decode(&told); err != nil {
		t.Fatalf("%v after\n%s", err, progress)
	}
	bounds := 0
	for _, s := range told.Steps {
		if s.What == "" || s.After <= 0 || s.Bound > 0 && s.After > s.Bound {
			t.Errorf("%+v", s)
		}
		if s.Bound > 0 {
			bounds++
		}
	}
	if told.Scene != "region-loss" || told.Region != "us-east" || len(told.Steps) != 5 || bounds != 2 ||
		told.Acknowledged == 0 || told.Worked != told.Acknowledged || told.Lost != 0 || told.Twice > told.Allowed || len(told.Missed) > 0 {
		t.Errorf("%+v", told)
	}
	t.Logf("%+v", told)
}
