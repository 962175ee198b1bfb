package main

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestEveryTestBelongsToASuite(t *testing.T) {
	tests, err := inventory(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	all, err := suites(tests)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range all {
		if len(s.tests) == 0 {
			t.Errorf("suite %s selects no tests", s.name)
		}
	}
}

func TestSuitesSelectByTagAndModule(t *testing.T) {
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	tree := fstest.MapFS{
		"a/a_test.go": file(`package a
			func TestMain(m *testing.M) {}
			func Testify() {}
			func TestPlain(t *testing.T) {}
			func FuzzDecode(f *testing.F) {}
			func BenchmarkSpeed(b *testing.B) {}
			func ExampleCompiled() {}
			func ExampleRun() {
				// Output: 1
			}`),
		"a/slow_test.go":            file("//go:build slow && linux\n\npackage a\nfunc TestAnyName(t *testing.T) {}"),
		"a/upgrade_test.go":         file("//go:build upgrade && slow\n\npackage a\nfunc TestUpgrade(t *testing.T) {}"),
		"a/testdata/ignore_test.go": file("not Go"),
	}
	tests, err := inventory(tree)
	if err != nil {
		t.Fatal(err)
	}
	all, err := suites(tests)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, s := range all {
		for _, test := range s.tests {
			got = append(got, s.name+":"+test.Name)
		}
	}
	want := strings.Fields(`unit:TestPlain unit:FuzzDecode unit:ExampleRun upgrade:TestUpgrade
		slow-1:TestAnyName race:TestPlain race:FuzzDecode race:ExampleRun
		portable:TestPlain portable:FuzzDecode portable:ExampleRun
		fuzz:FuzzDecode benchmarks:BenchmarkSpeed`)
	if !slices.Equal(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}

	tree["a/typo_test.go"] = file("//go:build slwo\n\npackage a\nfunc TestMisspeltTag(t *testing.T) {}")
	tree["a/negated_test.go"] = file("//go:build !slow\n\npackage a\nfunc TestNegatedTag(t *testing.T) {}")
	tree["b/go.mod"] = file("module geomq/b")
	tree["b/c/c_test.go"] = file("package c\nfunc TestNewModule(t *testing.T) {}")
	if tests, err = inventory(tree); err != nil {
		t.Fatal(err)
	}
	_, err = suites(tests)
	for _, orphan := range []string{"TestMisspeltTag", "TestNegatedTag", "TestNewModule"} {
		if err == nil || !strings.Contains(err.Error(), orphan) {
			t.Errorf("got %v, want an error that names %s", err, orphan)
		}
	}
}

// A package with a sample skips its other deployments in the suite unit, so the suite deployment must run it.
func TestSamplesNameTestsOfTheDeploymentSuite(t *testing.T) {
	tree := os.DirFS("../..")
	tests, err := inventory(tree)
	if err != nil {
		t.Fatal(err)
	}
	call := regexp.MustCompile(`\tparallel\.Sample\(([^)]*)\)`)
	found := 0
	err = fs.WalkDir(tree, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(tree, name)
		sample := call.FindSubmatch(source)
		if sample == nil {
			return err
		}
		found++
		dir := path.Dir(name)
		if !slices.Contains(sampledPackages, dir) {
			t.Errorf("%s calls parallel.Sample: add it to sampledPackages", dir)
		}
		for _, sampled := range regexp.MustCompile(`\w+`).FindAllString(string(sample[1]), -1) {
			if !slices.ContainsFunc(tests, func(t test) bool { return t.Dir == dir && t.Name == sampled }) {
				t.Errorf("the sample of %s has %s, which does not exist", dir, sampled)
			}
		}
		return nil
	})
	if err != nil || found != len(sampledPackages) {
		t.Errorf("found %d samples, want %d: %v", found, len(sampledPackages), err)
	}
}
