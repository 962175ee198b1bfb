//go:build slow

package chaos

import (
	"testing"

	"geomq/configs"
)

// Regions that require TLS rotate their CA. They first trust both CAs, then replace each certificate at runtime, and
// finally drop the old CA.
func TestSlowCARotation(t *testing.T) {
	c := startRollout(t, func(c *rollout, cfg *configs.Config) { cfg.TLS = c.tls(string(cfg.Region), false) })
	c.round(func(cfg *configs.Config) { cfg.TLS.CA = c.both })
	for _, name := range []string{"client", "us-east", "eu-west", "ap-south"} {
		c.renew(name)
	}
	c.round(func(cfg *configs.Config) { cfg.TLS.CA = c.next.CA })
	c.finish()
}
