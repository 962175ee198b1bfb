package main

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// mainArgsEnv makes the test binary run main with the given arguments, because only a whole process can receive SIGPIPE.
const mainArgsEnv = "GEOMQ_TEST_MAIN_ARGS"

func runMainIfAsked() {
	if args := os.Getenv(mainArgsEnv); args != "" {
		os.Args = append(os.Args[:1], strings.Fields(args)...)
		main()
	}
}

// startWithBrokenPipe starts geomq with both outputs on a pipe that has no reader.
func startWithBrokenPipe(t *testing.T, args string) *exec.Cmd {
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer write.Close()
	read.Close()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), mainArgsEnv+"="+args)
	cmd.Stdout = write
	cmd.Stderr = write
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return cmd
}

func TestGatewayOutlivesItsLogReader(t *testing.T) {
	listen, admin := testkit.FreePort(t), testkit.FreePort(t)
	cmd := startWithBrokenPipe(t, "gateway --listen "+listen+" --admin "+admin+" --backend us-east=nats://"+fakeNATSServer(t))
	must.Eventually(t, testkit.RequestTimeout, func() error {
		r := newCLI(nil).run(t.Context(), "gateway", "status", "--admin", "http://"+admin, "--json")
		if !strings.Contains(r.out, `"up"`) {
			return errors.New(r.out + r.err)
		}
		return nil
	})
	if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
		t.Error(err)
	}
}

func TestBrokenStderrKeepsTheExitCode(t *testing.T) {
	cmd := startWithBrokenPipe(t, "import --unknown-flag")
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != exitUsage {
		t.Errorf("got %v, want exit code %d", err, exitUsage)
	}
}
