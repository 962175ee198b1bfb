package configs

import "geomq/geo"

// Deprecated: Use [NodeGateway].
type Way = NodeGateway

// Deprecated: Use [Config.Sites].
func (c *Config) Parties() []geo.Region { return c.Sites() }

// Deprecated: Use [TLS.RequiresClientCert].
func (t TLS) Proves() bool { return t.RequiresClientCert() }

// Deprecated: Use [Config.SharedSettings].
func (c *Config) Agreed() []Setting { return c.SharedSettings() }

// Deprecated: Use [Config.DelayedLogs].
func (c *Config) LaterLogs() (all []Log) { return c.DelayedLogs() }
