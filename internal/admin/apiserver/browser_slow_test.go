//go:build slow && integration

package apiserver

import (
	"bufio"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// browser is Chromium with one page, driven over its debugging pipes.
type browser struct {
	t         *testing.T
	commands  *os.File
	responses *bufio.Reader
	session   string
	last      int
}

// browse starts Chromium, or skips the test where there is none.
func browse(t *testing.T) *browser {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("there is no chromium")
	}
	in, commands, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	responses, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--lang=en", "--hide-scrollbars", "--user-data-dir=" + t.TempDir(), "--remote-debugging-pipe"}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // it doesn't start as root otherwise
	}
	chromium := exec.Command(path, args...)
	chromium.ExtraFiles = []*os.File{in, out} // 3 and 4
	if err := chromium.Start(); err != nil {
		t.Fatal(err)
	}
	in.Close()
	out.Close()
	b := &browser{t: t, commands: commands, responses: bufio.NewReader(responses)}
	t.Cleanup(func() {
		b.do("Browser.close", nil, nil)
		chromium.Wait()
		commands.Close()
		responses.Close()
	})
	var page struct{ TargetID string }
	b.do("Target.createTarget", map[string]any{"url": "about:blank"}, &page)
	var attached struct{ SessionID string }
	b.do("Target.attachToTarget", map[string]any{"targetId": page.TargetID, "flatten": true}, &attached)
	b.session = attached.SessionID
	b.do("Page.enable", nil, nil)
	return b
}

// do sends a command and reads its response.
func (b *browser) do(method string, params, result any) {
	b.t.Helper()
	b.last++
	command := map[string]any{"id": b.last, "method": method, "params": params}
	if b.session != "" && !strings.HasPrefix(method, "Browser.") {
		command["sessionId"] = b.session
	}
	text, err := json.Marshal(command)
	if err != nil {
		b.t.Fatal(err)
	}
	if _, err := b.commands.Write(append(text, 0)); err != nil {
		b.t.Fatal(err)
	}
	for {
		text, err := b.responses.ReadBytes(0)
		if err != nil {
			b.t.Fatalf("%s: the browser has ended: %v", method, err)
		}
		var response struct {
			ID     int
			Result json.RawMessage
			Error  *struct{ Message string }
		}
		err = json.Unmarshal(text[:len(text)-1], &response)
		if response.ID != b.last && err == nil {
			continue // an event
		}
		if response.Error != nil {
			err = errors.New(response.Error.Message)
		}
		if result != nil && err == nil {
			err = json.Unmarshal(response.Result, result)
		}
		if err != nil {
			b.t.Fatalf("%s: %v", method, err)
		}
		return
	}
}

// js evaluates an expression in the page.
func (b *browser) js(expression string) any {
	b.t.Helper()
	var response struct {
		Result           struct{ Value any }
		ExceptionDetails json.RawMessage
	}
	b.do("Runtime.evaluate", map[string]any{"expression": expression, "returnByValue": true, "awaitPromise": true}, &response)
	if response.ExceptionDetails != nil {
		b.t.Fatalf("%s: %s", expression, response.ExceptionDetails)
	}
	return response.Result.Value
}

// open is like load, but also waits for the overview's data.
func (b *browser) open(url string, width int, language, theme string) {
	b.t.Helper()
	b.load(url, width, language, theme)
	b.until("typeof desk === 'object'")
}

// load loads a page with the given window width, language and theme.
func (b *browser) load(url string, width int, language, theme string) {
	b.t.Helper()
	b.do("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": 820, "deviceScaleFactor": 1, "mobile": width < 600}, nil)
	remembered := `localStorage.setItem("geomq.language", "` + language + `"); localStorage.setItem("geomq.theme", "` + theme + `")`
	b.do("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": remembered}, nil) // the last script wins
	// Without the blank page, a URL that differs only in its fragment would not be loaded again.
	b.do("Page.navigate", map[string]any{"url": "about:blank"}, nil)
	b.do("Page.navigate", map[string]any{"url": url}, nil)
	b.until("document.readyState === 'complete' && document.querySelector('#nav a')")
}

// until waits for a condition in the page.
func (b *browser) until(condition string) {
	b.t.Helper()
	for deadline := time.Now().Add(20 * time.Second); b.js("Boolean("+condition+")") != true; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			b.t.Fatalf("timed out waiting for %s:\n%v", condition, b.js("document.body.innerText"))
		}
	}
}

// shot saves a screenshot in the format of the path's extension.
func (b *browser) shot(path string) {
	b.t.Helper()
	var image struct{ Data []byte }
	b.do("Page.captureScreenshot", map[string]any{"format": strings.TrimPrefix(filepath.Ext(path), "."), "quality": 80}, &image)
	if err := os.WriteFile(path, image.Data, 0o644); err != nil {
		b.t.Fatal(err)
	}
}
