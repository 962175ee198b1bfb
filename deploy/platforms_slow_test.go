//go:build slow && packaging

package deploy

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// crossBuild compiles a package with the flags of deploy/release, so that both share the build cache.
func crossBuild(platform, pkg string) (string, error) {
	system, arch, _ := strings.Cut(platform, "_")
	cmd := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-o", os.DevNull, pkg)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+system, "GOARCH="+arch)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// TestSlowSupportedPlatformsCompile checks the table of platforms in docs/install.md.
func TestSlowSupportedPlatformsCompile(t *testing.T) {
	for _, platform := range platforms {
		t.Run(platform, func(t *testing.T) {
			if out, err := crossBuild(platform, "geomq/cmd/geomq"); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
	t.Run("windows_amd64", func(t *testing.T) {
		if out, err := crossBuild("windows_amd64", "geomq/client"); err != nil {
			t.Errorf("the Go client: %v\n%s", err, out)
		}
		out, _ := crossBuild("windows_amd64", "geomq/cmd/geomq")
		if strings.Count(out, "\n") != 1 || !strings.Contains(out, "use WSL 2") {
			t.Errorf("building the program must fail with one line of advice, got:\n%s", out)
		}
	})
}
