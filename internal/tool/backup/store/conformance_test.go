package store

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

// testStore is the conformance test for all stores: it writes a backup, reads it after reopening, and deletes it. large
// is the size of an object that is written with an unknown length.
func testStore(t *testing.T, address string, large int) {
	ctx := t.Context()
	content := map[string][]byte{
		"backup.json":         []byte("{}"),
		"us-east/ORDERS/1":    noise(100_000),
		"us-east/ORDERS/2":    noise(large),
		"us-east/ORDERS.json": noise(512),
		"us-east/empty":       {},
		"us-east/订单 & more+50%/" + long + "/1": noise(513),
	}
	s := opened(t, address)
	absent(t, s, "backup.json")
	if found := list(t, s, ""); len(found) > 0 {
		t.Fatalf("a store that is new has %v", found)
	}

	put(t, s, "us-east/ORDERS/1", []byte("an earlier try"))
	for _, name := range slices.Sorted(maps.Keys(content)) {
		size := int64(len(content[name]))
		if name == "us-east/ORDERS/2" {
			size = -1
		}
		if err := s.Put(ctx, name, bytes.NewReader(content[name]), size); err != nil {
			t.Fatal(err)
		}
	}
	testFailedPuts(t, s)
	expectContents(t, s, content)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	s = opened(t, address)
	defer s.Close()
	expectContents(t, s, content)
	absent(t, s, "us-east")
	absent(t, s, "us-east/ORDERS")
	absent(t, s, "us-east/ORDERS/1/2")
	deleteAll(t, s, content)
}

var long = strings.Repeat("long", 40)

// testFailedPuts checks that failed puts leave no visible object.
func testFailedPuts(t *testing.T, s Store) {
	t.Helper()
	lost := errors.New("the log was lost")
	half := io.MultiReader(bytes.NewReader(noise(70_000)), iotest.ErrReader(lost))
	if err := s.Put(t.Context(), "half", half, -1); !errors.Is(err, lost) {
		t.Errorf("a reader that fails: %v", err)
	}
	absent(t, s, "half")
	cut := io.MultiReader(strings.NewReader("abc"), iotest.ErrReader(io.ErrUnexpectedEOF))
	if err := s.Put(t.Context(), "half", cut, -1); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a reader that is cut off: %v", err)
	}
	absent(t, s, "half")
	for _, size := range []int64{2, 4} {
		if err := s.Put(t.Context(), "half", strings.NewReader("abc"), size); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("3 bytes put as %d: %v", size, err)
		}
		absent(t, s, "half")
	}
	ended, end := context.WithCancel(t.Context())
	end()
	if err := s.Put(ended, "half", strings.NewReader("abc"), 3); !errors.Is(err, context.Canceled) {
		t.Errorf("put after the end: %v", err)
	}
	absent(t, s, "half")
	for _, name := range []string{"", ".", "..", "../x", "a/../../x", "/x", "a//b", "a/", ".new-x", "a/.b", `a\b`, "a\x00"} {
		if err := s.Put(t.Context(), name, strings.NewReader("x"), 1); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("put %q: %v", name, err)
		}
		if _, err := s.Get(t.Context(), name); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("get %q: %v", name, err)
		}
		if err := s.Delete(t.Context(), name); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("delete %q: %v", name, err)
		}
	}
	// A failed Put can be retried.
	put(t, s, "half", []byte("whole"))
	if err := s.Delete(t.Context(), "half"); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		t.Error(err)
	}
}

// expectContents compares the whole store with content.
func expectContents(t *testing.T, s Store, content map[string][]byte) {
	t.Helper()
	found := list(t, s, "")
	found = slices.DeleteFunc(found, func(o Object) bool { return o.Name == "half" }) // a tar file cannot delete it
	var want []Object
	for _, name := range slices.Sorted(maps.Keys(content)) {
		want = append(want, Object{Name: name, Size: int64(len(content[name]))})
		if got := get(t, s, name); !bytes.Equal(got, content[name]) {
			t.Errorf("%s: put %d bytes, got %d others", name, len(content[name]), len(got))
		}
	}
	if !slices.Equal(found, want) {
		t.Errorf("list has\n%v, want\n%v", found, want)
	}
	for _, prefix := range []string{"us-east/", "us-east/ORDERS", "us-east/ORDERS/", "us-east/ORDERS/1", "nobody/", "../", "/"} {
		some := slices.DeleteFunc(slices.Clone(want), func(o Object) bool { return !strings.HasPrefix(o.Name, prefix) })
		if found := list(t, s, prefix); !slices.Equal(found, some) {
			t.Errorf("list %s has\n%v, want\n%v", prefix, found, some)
		}
	}
	for object, err := range s.List(t.Context(), "us-east/") {
		if err != nil || object != want[1] {
			t.Errorf("the first is %v, %v", object, err)
		}
		break
	}
}

func deleteAll(t *testing.T, s Store, content map[string][]byte) {
	t.Helper()
	for name := range content {
		err := s.Delete(t.Context(), name)
		if errors.Is(err, errors.ErrUnsupported) {
			return
		}
		if err != nil {
			t.Error(err)
		}
		absent(t, s, name)
	}
	if err := s.Delete(t.Context(), "backup.json"); err != nil {
		t.Errorf("deleted twice: %v", err)
	}
	if found := list(t, s, ""); len(found) > 0 {
		t.Errorf("%v is left after deleting everything", found)
	}
}

func opened(t *testing.T, address string) Store {
	t.Helper()
	s, err := Open(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func put(t *testing.T, s Store, name string, body []byte) {
	t.Helper()
	if err := s.Put(t.Context(), name, bytes.NewReader(body), int64(len(body))); err != nil {
		t.Fatal(err)
	}
}

func get(t *testing.T, s Store, name string) []byte {
	t.Helper()
	r, err := s.Get(t.Context(), name)
	if err != nil {
		t.Error(err)
		return nil
	}
	defer r.Close()
	body, err := io.ReadAll(r)
	if err != nil {
		t.Errorf("%s: %v", name, err)
	}
	return body
}

func absent(t *testing.T, s Store, name string) {
	t.Helper()
	if r, err := s.Get(t.Context(), name); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s should not be there: %v", name, err)
		if err == nil {
			r.Close()
		}
	}
}

func list(t *testing.T, s Store, prefix string) []Object {
	t.Helper()
	var found []Object
	for object, err := range s.List(t.Context(), prefix) {
		if err != nil {
			t.Fatal(err)
		}
		found = append(found, object)
	}
	return found
}

func noise(size int) []byte {
	body := make([]byte, size)
	rand.NewChaCha8([32]byte{byte(size)}).Read(body)
	return body
}
