//go:build slow

package chaos

import "testing"

func TestSlowKill(t *testing.T) {
	t.Parallel()
	killWhileImporting(t, 20, 39_244)
}
