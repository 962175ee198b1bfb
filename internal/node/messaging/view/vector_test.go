package view

import (
	"errors"
	"fmt"
	"testing"

	"geomq/geo"
	"geomq/geo/entry"
)

func log(queue geo.Queue, region geo.Region) geo.CommitLog {
	return geo.CommitLog{Log: "ORDERS", Queue: queue, Origin: region}
}

func TestVectorRoundTrip(t *testing.T) {
	v := Vector{log(0, "us-east"): {1, 17}, log(1, "us-east"): {2, 60020}, log(geo.SoleQueue, "ap-south"): {1, 0}}
	text := v.Text(log(1, "us-east"))
	if text != "ORDERS-1@us-east=2:60020 ORDERS-0@us-east=1:17 ORDERS@ap-south=1:0" {
		t.Fatal(text)
	}
	again, first, err := ParseVector(text)
	if err != nil || first != log(1, "us-east") || fmt.Sprint(again) != fmt.Sprint(v) {
		t.Fatalf("%v of %v: %v", again, first, err)
	}
	for _, wrong := range []string{"", "ORDERS", "ORDERS@us-east", "ORDERS@us-east=1", "ORDERS@us-east=x:1", "ORDERS@us-east=1:1  "} {
		if _, _, err := ParseVector(wrong); !errors.Is(err, ErrVector) {
			t.Errorf("%q: %v", wrong, err)
		}
	}
}

func TestEntryKeepsItsOwnHeaders(t *testing.T) {
	v := Vector{log(0, "us-east"): {1, 17}}
	for before, after := range map[string]string{
		"": "\r\n", "NATS/1.0\r\n\r\n": "\r\n", "NATS/1.0\r\nA: b\r\nMerged: mine\r\n\r\n": "A: b\r\nMerged: mine\r\n\r\n",
		"NATS/1.0 503\r\nA: b\r\n\r\n": "A: b\r\n\r\n", "odd": "\r\n",
	} {
		e := &entry.Entry{Header: put(nil, v.Text(log(0, "us-east")), []byte(before))}
		if want := "NATS/1.0\r\nMerged: ORDERS-0@us-east=1:17\r\n" + after; string(e.Header) != want {
			t.Errorf("%q became %q", before, e.Header)
		}
		if again, _, err := of(e); err != nil || again[log(0, "us-east")].Offset != 17 {
			t.Errorf("%q: %v, %v", before, again, err)
		}
	}
}
