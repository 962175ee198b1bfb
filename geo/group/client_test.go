package group

import "testing"

func TestDefinitionReplacesItsCopyFromAnOlderVersion(t *testing.T) {
	stripped := &Definition{Name: "billing", Revision: 1, Region: "us-east"}
	whole := *stripped
	whole.Client = &Client{Stream: "ORDERS", Consumer: "billing"}
	if !whole.Newer(stripped) || stripped.Newer(&whole) || whole.Newer(&whole) {
		t.Error("the copy without the application's settings must be replaced, and only that one")
	}
}
