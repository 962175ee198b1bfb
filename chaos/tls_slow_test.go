//go:build slow

package chaos

import (
	"testing"

	"geomq/configs"
)

// Regions that require TLS get certificates of another authority: first all trust both, then
// each certificate is replaced while its node runs, then the old authority is forgotten.
func TestSlowAnAuthorityIsReplaced(t *testing.T) {
	c := startChange(t, func(c *change, cfg *configs.Config) { cfg.TLS = c.tls(string(cfg.Region), false) })
	c.round(func(cfg *configs.Config) { cfg.TLS.CA = c.both })
	for _, name := range []string{"client", "us-east", "eu-west", "ap-south"} {
		c.renew(name)
	}
	c.round(func(cfg *configs.Config) { cfg.TLS.CA = c.next.CA })
	c.finish()
}
