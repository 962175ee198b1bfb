package machine

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
	"geomq/geo/schedule"
)

func holdSend(message Fingerprint, born int64) Record {
	return Record{Kind: schedule.Hold, Send: Send{message, born}}
}

func TestRecallDropsEarlierSendsInAnyReadOrder(t *testing.T) {
	recall := NewRecord(schedule.Cancelled, Position{"a", 2})
	recall.Send = Send{1, 20}
	recall, err := Decode(recall.Encode())
	if err != nil {
		t.Fatal(err)
	}
	logs := map[geo.Region][]Record{
		"a": {holdSend(1, 10), holdSend(1, 20), recall, holdSend(1, 30)},
		"b": {holdSend(1, 20), recall, holdSend(1, 5)},
		"c": {holdSend(1, 10), holdSend(1, 11), holdSend(1, 21), holdSend(2, 10), holdSend(1, 0)}, // it was unreachable
	}
	want := []Position{{"a", 4}, {"b", 3}, {"c", 3}, {"c", 4}, {"c", 5}}
	origins := []geo.Region{"a", "b", "c"}
	var reads []geo.Region
	for _, r := range origins {
		reads = append(reads, slices.Repeat([]geo.Region{r}, len(logs[r]))...)
	}
	rapid.Check(t, func(t *rapid.T) {
		var m Machine
		for _, r := range rapid.Permutation(reads).Draw(t, "reads") {
			m.Take(r, m.Read(r)+1, logs[r][m.Read(r)])
		}
		var pending []Position
		for _, r := range origins {
			for message := range m.All(r) {
				pending = append(pending, message.Position)
			}
		}
		if !slices.Equal(pending, want) {
			t.Fatalf("%v are pending, want %v", pending, want)
		}
	})
}

func TestSendIndexIsBoundedAndKeepsPendingSends(t *testing.T) {
	var m Machine
	m.Take("a", 1, holdSend(1, 1))
	for i := range Fingerprint(2*keptFingerprints + 10) {
		m.Take("a", m.Read("a")+1, holdSend(i+2, 1))
		m.Take("a", m.Read("a")+1, Record{Kind: schedule.Cancelled, Send: Send{i + 2, 1}})
	}
	index := m.origin("a").sends
	if recalls := len(index.recalled.newer) + len(index.recalled.older); len(index.pending) > 100 || recalls > 2*keptFingerprints {
		t.Errorf("the index has %d messages and %d recalls", len(index.pending), recalls)
	}
	if got := m.Sends(1); !slices.Equal(got, []Position{{"a", 1}}) {
		t.Errorf("Sends = %v", got)
	}
}
