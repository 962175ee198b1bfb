package node

import (
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/messaging/groups/deadletters"
	"geomq/internal/node/service"
	"geomq/internal/testkit"
)

func TestCatalogListsStreamsOncePerConfiguration(t *testing.T) {
	orders := configs.Log{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Regions: []geo.Region{"us-east"}}
	cfg := &configs.Config{Region: "us-east", Logs: []configs.Log{orders}}
	settings := &testkit.FixedSettings{Config: cfg}
	dead := deadletters.NewLogs(func() *configs.Config { return settings.Config }, testkit.Log(t))
	c := &catalog{shared: &service.Shared{Config: cfg, Settings: settings}, metadata: &metadata{deadLetterLogs: dead}}
	if n := testing.AllocsPerRun(100, func() { c.Streams() }); n > 0 {
		t.Errorf("each call allocates %v times", n)
	}

	orders.Aliases = []configs.Alias{{Name: "SALES"}}
	settings.Config = &configs.Config{Region: "us-east", Logs: []configs.Log{orders}}
	if got := c.Streams(); len(got) != 2 {
		t.Errorf("with a new alias, the streams are %+v", got)
	}
}
