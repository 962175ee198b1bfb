package deadletters

import (
	"testing"

	"geomq/configs"
)

func TestDeadLetterLogInheritsNeitherAliasesNorBroadcast(t *testing.T) {
	cfg, err := configs.Parse([]byte("region: us-east\ndata: d\nlogs:\n- {name: ORDERS, topics: [orders.>], aliases: [orders], broadcast: true}\n"))
	if err != nil {
		t.Fatal(err)
	}
	if dead, _, err := logOf(cfg, &cfg.Logs[0]); err != nil || dead.Aliases != nil || dead.Broadcast {
		t.Errorf("got %+v, %v", dead, err)
	}
}
