package group

import (
	"testing"

	"geomq/geo"
)

func TestDefinitionReplacesItsCopyFromAnOlderVersion(t *testing.T) {
	stripped := &Definition{Name: "billing", Revision: 1, Region: "us-east"}
	whole := *stripped
	whole.Client = &Client{Stream: "ORDERS", Consumer: "billing"}
	if !whole.Newer(stripped) || stripped.Newer(&whole) || whole.Newer(&whole) {
		t.Error("the copy without the application's settings must be replaced, and only that one")
	}
}

func TestOnlyTheApplicationsFilterSelectsAddedTopics(t *testing.T) {
	for _, c := range []struct{ client, topics, cursor string }{
		{`null`, "orders.paid", "orders.paid"},
		{`{"stream": "ORDERS", "config": {"durable_name": "billing"}}`, "orders.> refunds.>", ">"},
		{`{"stream": "ORDERS", "config": {"filter_subject": "*.paid"}}`, "orders.paid refunds.paid", "*.paid"},
		{`{"stream": "ORDERS", "config": {"filter_subjects": ["refunds.a", "orders.paid"]}}`, "orders.paid refunds.a", "orders.paid refunds.a"},
		{`{"stream": "ORDERS", "config": {"filter_subject": "orders.paid"}}`, "orders.paid", "orders.paid"},
		{`{"stream": "alias", "config": {}}`, "orders.paid", "orders.paid"},
	} {
		d, err := Decode([]byte(`{"name": "billing", "topic": "orders.paid", "scope": "once", "ack_wait": 1000000000, "max_ack_pending": 1, "client": ` + c.client + `}`))
		if err != nil {
			t.Fatal(err)
		}
		if got := d.FilterOn("ORDERS").String(); got != c.cursor {
			t.Errorf("%s: the cursor's filter is %s, want %s", c.client, got, c.cursor)
		}
		d.IncludeTopics("ORDERS", geo.Topics{"orders.>", "refunds.>"})
		if got := d.Filter().String(); got != c.topics {
			t.Errorf("%s: the topics are %s, want %s", c.client, got, c.topics)
		}
	}
}
