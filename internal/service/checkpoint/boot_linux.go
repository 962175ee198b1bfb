package checkpoint

import (
	"os"
	"strings"
)

// bootID identifies the host's current boot, or is "" if that is unknown.
func bootID() string {
	text, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}
