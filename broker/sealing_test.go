package broker

import (
	"errors"
	"reflect"
	"testing"

	"geomq/broker/log/logstore"
	"geomq/geo"
)

func sealOf(block geo.Block, absent ...geo.Offset) geo.Seal {
	s := geo.Seal{Block: block, Absent: absent}
	for i := range s.Digest {
		s.Digest[i] = byte(block) + byte(i)
	}
	return s
}

func TestSealsAreWrittenOnce(t *testing.T) {
	cfg := testConfig(t, "eu-west")
	b := openBroker(t, cfg)
	l := openReplica(t, b, 1)
	if _, ok, err := l.SealedTo(deadline(t)); ok || err != nil {
		t.Fatalf("got %v, %v", ok, err)
	}
	var want []geo.Seal
	for block := geo.Block(3); block < 20; block++ {
		s := sealOf(block, block.Range().First, block.Range().Last)
		want = append(want, s)
		for range 2 { // PutSeal is idempotent
			if err := l.PutSeal(deadline(t), s); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := l.PutSeal(deadline(t), sealOf(5)); !errors.Is(err, logstore.ErrSealed) {
		t.Fatalf("another seal for block 5: %v", err)
	}
	b.Close()
	l, err := openBroker(t, cfg).Lookup(deadline(t), orders)
	if err != nil {
		t.Fatal(err)
	}
	if to, ok, err := l.SealedTo(deadline(t)); to != 19 || !ok || err != nil {
		t.Fatalf("got %d, %v, %v", to, ok, err)
	}
	if got, err := l.Seals(deadline(t), 0, 1000); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %v, %v", got, err)
	}
	if got, err := l.Seals(deadline(t), 7, 8); err != nil || !reflect.DeepEqual(got, want[4:6]) {
		t.Fatalf("got %v, %v", got, err)
	}
}

func TestOriginSurvivesSecretChange(t *testing.T) {
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	if err := openOrigin(t, b).PutSeal(deadline(t), sealOf(0)); err != nil {
		t.Fatal(err)
	}
	b.Close()
	cfg.Secret = []byte("another secret")
	l := openOrigin(t, openBroker(t, cfg))
	if err := l.PutSeal(deadline(t), sealOf(1)); err != nil {
		t.Fatal(err)
	}
	if got, err := l.Seals(deadline(t), 0, 5); err != nil || len(got) != 2 {
		t.Fatalf("%d seals, %v", len(got), err)
	}
}

func TestSealsAreTrimmedWithTheirBlocks(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	if err := l.TrimSeals(deadline(t), 1); err != nil {
		t.Fatal(err)
	}
	for block := range geo.Block(5) {
		if err := l.PutSeal(deadline(t), sealOf(block)); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		first geo.Offset
		left  int
	}{{1, 5}, {1024, 5}, {1025, 4}, {3000, 3}, {1_000_000, 1}} {
		if err := l.TrimSeals(deadline(t), step.first); err != nil {
			t.Fatal(err)
		}
		if got, err := l.Seals(deadline(t), 0, 100); err != nil || len(got) != step.left {
			t.Fatalf("after trimming to %d there are %d seals, %v", step.first, len(got), err)
		}
	}
}

func TestSealsOfLostTailAreDropped(t *testing.T) {
	l := openOrigin(t, openBroker(t, testConfig(t, "us-east")))
	for block := range geo.Block(5) {
		if err := l.PutSeal(deadline(t), sealOf(block)); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.DropSeals(deadline(t), 3*geo.BlockSize+1); err != nil {
		t.Fatal(err)
	}
	if to, ok, err := l.SealedTo(deadline(t)); to != 2 || !ok || err != nil {
		t.Fatalf("sealed to block %d, %t, %v", to, ok, err)
	}
	other := sealOf(3)
	other.Digest[0] ^= 1
	if err := l.PutSeal(deadline(t), other); err != nil {
		t.Fatalf("the dropped seal still conflicts: %v", err)
	}
	if err := l.DropSeals(deadline(t), 0); err != nil {
		t.Fatal(err)
	}
	if _, ok, err := l.SealedTo(deadline(t)); ok || err != nil {
		t.Fatalf("still sealed: %t, %v", ok, err)
	}
}

func TestSealsAreFoundAcrossALargeGap(t *testing.T) {
	t.Parallel()
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	const far = 1 << 40
	var want []geo.Seal
	for _, block := range []geo.Block{0, 1, far, far + 1, 2 * far} {
		want = append(want, sealOf(block))
		if err := l.PutSeal(deadline(t), sealOf(block)); err != nil {
			t.Fatal(err)
		}
	}
	check := func(first, last geo.Block, want []geo.Seal) {
		t.Helper()
		if got, err := l.Seals(deadline(t), first, last); err != nil || len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
			t.Errorf("seals of blocks %d to %d: %v, %v", first, last, got, err)
		}
	}
	check(0, 2*far, want)
	check(2, far, want[2:3])
	check(2, far-1, nil)
	if err := l.TrimSeals(deadline(t), geo.Block(2).Range().First); err != nil {
		t.Fatal(err)
	}
	check(0, 2*far, want[2:])
}
