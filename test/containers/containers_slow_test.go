//go:build slow && containers

package containers

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

func TestMain(m *testing.M) { parallel.Run(m, 1) }

func TestSlowContainerCommandsOfTheManualWork(t *testing.T) { run(t, "image") }

func TestSlowComposeSurvivesKilledRegion(t *testing.T) { run(t, "compose") }

func TestSlowChartRefusesUnsafeChanges(t *testing.T) { run(t, "changes") }

func TestSlowChartUpgradesAndSurvivesLostRegion(t *testing.T) {
	run(t, "upgrade", "OLD_COMMIT="+testkit.PreviousRelease, "OLD_BINARY="+testkit.Released(t, testkit.PreviousRelease))
}

func TestSlowChartRestoresBackupIntoCluster(t *testing.T) { run(t, "restore") }

func TestSlowChartRemovesBroker(t *testing.T) { run(t, "shrink") }

// run runs a scenario with additional environment variables. The sandbox bounds its time.
func run(t *testing.T, scenario string, env ...string) {
	t.Helper()
	probe := filepath.Join(t.TempDir(), "probe")
	if out, err := exec.Command("go", "build", "-o", probe, "./probe").CombinedOutput(); err != nil {
		t.Fatalf("build the probe: %v\n%s", err, out)
	}
	cmd := exec.Command("./sandbox", filepath.Join("scenarios", scenario+".sh"))
	cmd.Env = append(os.Environ(), "BINARY="+testkit.Binary(t), "PROBE="+probe)
	cmd.Env = append(cmd.Env, env...)
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}
