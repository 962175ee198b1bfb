package broker

import "testing"

func TestMessagesReceived(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "us-east"))
	before, err := b.MessagesReceived()
	if err != nil {
		t.Fatal(err)
	}
	nc := connect(t, b)
	for range 1000 {
		if err := nc.Publish("orders.created", nil); err != nil {
			t.Fatal(err)
		}
	}
	await(t, func() bool {
		now, err := b.MessagesReceived()
		return err == nil && now >= before+1000 && now < before+1100
	})
}
