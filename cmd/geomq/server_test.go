package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"geomq/configs"
)

func TestWatchReloadsEachChangeOnce(t *testing.T) {
	dir := t.TempDir()
	put := func(name, text string) { // atomically, as Kubernetes does
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, "new"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	const valid = "region: paris\ndata: data\ngossip: {key_file: key}\nlogs: [{name: A, topics: [a.>]}]\n"
	put("key", "MDEyMzQ1Njc4OWFiY2RlZg==")
	put("geomq.yaml", valid)
	reloads, stop := watchReloads(func() (*configs.Config, error) { return configs.Load(filepath.Join(dir, "geomq.yaml")) }, true)
	defer stop()
	for _, step := range []struct {
		file, text string
		fails      bool
	}{{"geomq.yaml", valid + "unknown: 1", true}, {"geomq.yaml", valid, false}, {"key", "ZmVkY2JhOTg3NjU0MzIxMA==", false}} {
		put(step.file, step.text)
		select {
		case got := <-reloads:
			if (got.err != nil) != step.fails {
				t.Fatalf("%+v: %v", step, got.err)
			}
		case <-time.After(10 * watchInterval):
			t.Fatalf("%+v was not reloaded", step)
		}
	}
	select {
	case <-reloads:
		t.Error("an unchanged configuration was reloaded")
	case <-time.After(2 * watchInterval):
	}
}
