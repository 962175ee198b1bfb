package jsapi

import "testing"

func TestParseDelivery(t *testing.T) {
	for subject, want := range map[string]Delivery{
		"$JS.ACK.ORDERS@us-east.C.1.17.3.1700000000000000000.9":             {1, 17, 3, 1700000000000000000, 9},
		"$JS.ACK.hub.ACCHASH.ORDERS@us-east.C.1.17.3.1700000000000000000.0": {1, 17, 3, 1700000000000000000, 0},
		"$JS.ACK._.ACCHASH.S.C.2.18.4.5.6.random":                           {2, 18, 4, 5, 6},
	} {
		if got, ok := ParseDelivery([]byte(subject)); !ok || got != want {
			t.Errorf("%s gives %+v, %v", subject, got, ok)
		}
	}
	for _, subject := range []string{"", "$JS.ACK.", "$JS.ACK.S.C.1.17.3.5", "$JS.ACK.S.C.1.x.3.5.6", "$JS.ACK.S.C.1.0.3.5.6",
		"$JS.ACK.S.C.1.17.3.5.6.7", "$JS.FC.S.C.1.17.3.5.6", "$JS.ACK.S.C.1.17.3.99999999999999999999.6"} {
		if got, ok := ParseDelivery([]byte(subject)); ok {
			t.Errorf("%q was taken for %+v", subject, got)
		}
	}
	if n := testing.AllocsPerRun(100, func() { ParseDelivery([]byte("$JS.ACK.S.C.1.17.3.5.6")) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func FuzzDelivery(f *testing.F) {
	f.Add([]byte("$JS.ACK.ORDERS@us-east.C.1.17.3.1700000000000000000.9"))
	f.Add([]byte("$JS.ACK._.ACCHASH.S.C.2.18.4.5.6.random"))
	f.Add([]byte("$JS.ACK........."))
	f.Fuzz(func(t *testing.T, subject []byte) {
		if d, ok := ParseDelivery(subject); ok && (d.Stream == 0 || d.Consumer == 0 || d.Time < 0) {
			t.Fatalf("impossible %+v", d)
		}
	})
}
