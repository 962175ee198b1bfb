package broker

import (
	"testing"
	"time"

	"geomq/broker/log/logdef"
	"geomq/geo"
)

// readersMoveAlong checks that a reader follows its queue to another broker.
func readersMoveAlong(t *testing.T, brokers []*Broker) {
	id, topics := geo.CommitLog{Log: "WANDERS", Origin: "us-east", Queue: geo.SoleQueue}, []geo.Topic{"wander.>"}
	l, err := brokers[0].OpenOrigin(deadline(t), logdef.LogConfig{ID: id, Topics: topics, Home: brokers[0].Name()})
	if err == nil {
		err = l.Unfence(deadline(t), topics)
	}
	if err != nil {
		t.Fatal(err)
	}
	r, err := l.Read(deadline(t), 1, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if err := l.Move(deadline(t), brokers[1].Name()); err != nil {
		t.Fatal(err)
	}
	client := connect(t, brokers[2])
	await(t, func() bool { _, err := client.Request("wander.on", nil, time.Second); return err == nil })
	if _, err := r.Next(deadline(t)); err != nil {
		t.Error(err)
	}
}
