package broker

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"geomq/broker/log/logstore"
	"geomq/geo"
)

func TestSealCodec(t *testing.T) {
	for _, s := range []geo.Seal{sealOf(0), sealOf(7, 7169, 7170, 8192), sealOf(1 << 40)} {
		b := logstore.EncodeSeal(s)
		got, err := logstore.DecodeSeal(b)
		if err != nil || !reflect.DeepEqual(got, s) {
			t.Fatalf("got %+v, %v, want %+v", got, err, s)
		}
		for i := range b {
			for _, damaged := range [][]byte{b[:i], flipped(b, i)} {
				if _, err := logstore.DecodeSeal(damaged); !errors.Is(err, logstore.ErrSeal) {
					t.Fatalf("corruption at byte %d was not detected: %v", i, err)
				}
			}
		}
	}
}

func flipped(b []byte, at int) []byte {
	b = bytes.Clone(b)
	b[at] ^= 0x10
	return b
}

func FuzzSeal(f *testing.F) {
	f.Add(logstore.EncodeSeal(sealOf(0)))
	f.Add(logstore.EncodeSeal(sealOf(7, 7169, 7170, 8192)))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := logstore.DecodeSeal(b); err == nil && !bytes.Equal(logstore.EncodeSeal(s), b) {
			// Varints may be non-minimal, so compare the decoded values.
			again, err := logstore.DecodeSeal(logstore.EncodeSeal(s))
			if err != nil || !reflect.DeepEqual(again, s) {
				t.Fatalf("%+v became %+v, %v", s, again, err)
			}
		}
	})
}
