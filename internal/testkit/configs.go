package testkit

import (
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/tool/lab"
)

// Configs is lab.Topology.Configs with a temporary directory.
func Configs(t testing.TB, topology lab.Topology) []*configs.Config {
	t.Helper()
	cfgs, err := topology.Configs(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return cfgs
}

// ReservePorts gives a node new addresses.
func ReservePorts(t testing.TB, c *configs.Config) {
	t.Helper()
	if err := lab.ReservePorts(c); err != nil {
		t.Fatal(err)
	}
}

// WriteConfig saves a node's configuration.
func WriteConfig(t testing.TB, file string, c *configs.Config) {
	t.Helper()
	if err := lab.WriteConfig(file, c); err != nil {
		t.Fatal(err)
	}
}

// FixedSettings is the running configuration of a node that is never reloaded.
type FixedSettings struct{ Config *configs.Config }

// Current returns the configuration.
func (s FixedSettings) Current() *configs.Config { return s.Config }

// Now returns the configuration, and a channel that is never closed.
func (s FixedSettings) Now() (*configs.Config, <-chan struct{}) { return s.Config, nil }

// FixedMembership is the membership of a deployment in which no region was added or removed.
type FixedMembership struct{}

// Of returns the zero value.
func (FixedMembership) Of(geo.Region) states.Membership { return states.Membership{} }

// Gone returns nil.
func (FixedMembership) Gone() []geo.Region { return nil }
