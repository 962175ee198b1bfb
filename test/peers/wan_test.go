package main

import (
	"io"
	"net"
	"testing"
	"time"

	"geomq/internal/testkit/must"
)

func TestBandwidthLimitQueuesSegments(t *testing.T) {
	w := &wan{path: wanPath}
	start := time.Now()
	const ms = time.Millisecond
	for i, c := range []struct {
		sent, departs time.Duration
		size          int
	}{
		{0, 1 * ms, 12_500},
		{0, 11 * ms, 125_000},        // behind the first
		{100 * ms, 101 * ms, 12_500}, // an idle path saves no bandwidth for later
	} {
		departure, arrival := w.reserve(start.Add(c.sent), c.size)
		if departure.Sub(start) != c.departs || arrival.Sub(departure) != 40*ms {
			t.Errorf("segment %d departs after %s and arrives %s later, want %s and 40ms", i, departure.Sub(start), arrival.Sub(departure), c.departs)
		}
	}
}

func TestCatchUpClockStartsAtTheThreshold(t *testing.T) {
	w := new(wan)
	start := time.Now()
	w.reserve(start, 2*catchUpThreshold)
	w.resetCount()
	for i, size := range []int{catchUpThreshold - 1, 1, 1} {
		w.reserve(start.Add(time.Duration(i)*time.Second), size)
	}
	if bytes, began := w.count(); bytes != catchUpThreshold+1 || began.Sub(start) != time.Second {
		t.Errorf("counted %d bytes, and the clock started after %s", bytes, began.Sub(start))
	}
}

func TestProxyDelaysBothDirectionsAndCountsOne(t *testing.T) {
	origin, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	defer origin.Close()
	w, err := listenWAN(origin.Addr().String())
	must.NoError(t, err)
	defer w.close()
	w.setPath(wanPath)
	near, err := net.Dial("tcp", w.address())
	must.NoError(t, err)
	defer near.Close()
	far, err := origin.Accept()
	must.NoError(t, err)

	began := time.Now()
	_, err = io.WriteString(near, "?")
	must.NoError(t, err)
	_, err = far.Read(make([]byte, 1))
	must.NoError(t, err)
	_, err = io.WriteString(far, "reply")
	must.NoError(t, err)
	far.Close()
	reply, err := io.ReadAll(near)
	must.NoError(t, err)

	took := time.Since(began)
	if bytes, _ := w.count(); string(reply) != "reply" || bytes != len(reply) || took < wanPath.roundTrip {
		t.Errorf("received %q after %s, and counted %d bytes", reply, took, bytes)
	}
}
