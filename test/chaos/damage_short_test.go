//go:build slow && lab

package chaos

import (
	"regexp"
	"testing"
)

// TestSlowDamagedFilesAreRepaired runs one case of the damage mix for each of three kinds of files that are repaired differently.
func TestSlowDamagedFilesAreRepaired(t *testing.T) {
	kinds := map[string]string{"manifest": `^store/local/manifest$`, "seals": `^GEOMQ-SEALS-.*\.log$`, "bucket": `^KV_.*\.blk$`}
	for name, kind := range kinds {
		t.Run(name, func(t *testing.T) {
			plan := damagePlan{region: "us-east", brokers: 1, state: "stopped", how: "zero", only: regexp.MustCompile(kind)}
			runDamage(t, newResult(damageMix.name, 1, 0), plan)
		})
	}
}
