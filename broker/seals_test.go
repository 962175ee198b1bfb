package broker

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"geomq/broker/seals"
	"geomq/geo"
)

func TestSealCodec(t *testing.T) {
	for _, s := range []geo.Seal{sealOf(0), sealOf(7, 7169, 7170, 8192), sealOf(1 << 40)} {
		b := seals.Encode(s)
		got, err := seals.Decode(b)
		if err != nil || !reflect.DeepEqual(got, s) {
			t.Fatalf("got %+v, %v, want %+v", got, err, s)
		}
		for i := range b {
			for _, damaged := range [][]byte{b[:i], flipped(b, i)} {
				if _, err := seals.Decode(damaged); !errors.Is(err, seals.ErrSeal) {
					t.Fatalf("damaged at %d it was read: %v", i, err)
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
	f.Add(seals.Encode(sealOf(0)))
	f.Add(seals.Encode(sealOf(7, 7169, 7170, 8192)))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := seals.Decode(b); err == nil && !bytes.Equal(seals.Encode(s), b) {
			// Varints may be non-minimal, so compare the decoded values.
			again, err := seals.Decode(seals.Encode(s))
			if err != nil || !reflect.DeepEqual(again, s) {
				t.Fatalf("%+v became %+v, %v", s, again, err)
			}
		}
	})
}
