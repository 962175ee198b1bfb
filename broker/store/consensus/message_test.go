package consensus

import (
	"bytes"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/shard"
)

// busyCluster returns a cluster in which a leads, b waits for a repair, c for the next step of a catch-up, and d for the reports of
// its round. Its IDs are always the same, so its messages fit any other one.
func busyCluster(t *testing.T) *cluster {
	cl := newCluster(t, 1, "abcd", "abc")
	cl.configure = func(cfg *Config) { cfg.TailBytes = 1 }
	cl.start()
	a, b, c, d := cl.brokers[0], cl.brokers[1], cl.brokers[2], cl.brokers[3]
	a.publish(4)
	cl.converge()
	cl.isolate(c)
	a.commit(deleteAt(1))
	a.publish(3)
	damage(3, b)
	b.contents()
	d.open()
	cl.sent = nil
	cl.drop = func(p packet) bool {
		return p.receiver == d || p.kind == kindRepairResponse || (p.kind == kindCopyResponse && !p.response.Request.Holes)
	}
	cl.tick(repairTicks + 1)
	return cl
}

func FuzzDecode(f *testing.F) {
	for k := kindProbe; k <= kindRepairResponse; k++ {
		f.Add((&message{kind: k, from: 1, diskFull: true, report: report{Voters: []uint64{1}}, response: shard.Response{Data: []byte("\n")}}).encode())
	}
	f.Add((&message{kind: kindRaft, raft: &raftpb.Message{Term: new(uint64(1)), Entries: []*raftpb.Entry{{Data: []byte("x")}}}}).encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		AnswerAbsent(data)
		m, err := decode("a", data)
		if err != nil {
			return
		}
		encoded := m.encode()
		clear(data) // the message must not alias it
		if again, err := decode("a", encoded); err != nil || !bytes.Equal(again.encode(), encoded) || !bytes.Equal(m.encode(), encoded) {
			t.Fatalf("%+v has become %+v: %v", m, again, err)
		}
	})
}

// FuzzReceive changes a real message that is not Raft's, and passes it to any member. That may end the member, but must not cause a
// panic, an endless exchange, or files that cannot be opened.
func FuzzReceive(f *testing.F) {
	for i := range uint8(20) {
		f.Add(i, i/3, i%9, uint16(i), []byte(nil))
		f.Add(i, uint8(0), uint8(0), uint16(headerSize+4*i), []byte("9223372036854775808"))
	}
	f.Fuzz(func(t *testing.T, number, redirection, kindChange uint8, at uint16, insertion []byte) {
		cl := busyCluster(t)
		own := filter(cl.sent, func(p packet) bool { return p.kind != kindRaft })
		p := own[int(number)%len(own)]
		p.receiver = cl.brokers[(slices.Index(cl.brokers, p.receiver)+int(redirection))%len(cl.brokers)]
		p.to = p.receiver.Identity().ID
		p.kind = kindProbe + (p.kind-kindProbe+kind(kindChange))%(kindRepairResponse-kindRaft)
		data := p.encode()
		data = slices.Insert(data, max(int(at)%(len(data)+1), 2), insertion...)

		for _, b := range cl.brokers {
			b.mayFail = true
		}
		p.receiver.Receive(p.sender.name, data)
		cl.settle()
		cl.heal()
		cl.tick(2 * retryTicks)
		for _, b := range cl.brokers {
			if b.Member != nil && b.Checkpoint() != nil {
				t.Fatalf("broker %s cannot write a checkpoint", b.name)
			}
			b.restart()
		}
	})
}
