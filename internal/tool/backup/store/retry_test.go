package store

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// A slow connection survives as long as data moves in either direction.
func TestOnlyStalledConnectionsTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		conn := stallConn{near, time.Minute}
		defer conn.Close()
		read := make(chan error)
		go func() {
			for err := error(nil); err == nil; read <- err {
				_, err = conn.Read(make([]byte, 1))
			}
		}()
		go func() {
			for range 10 {
				io.ReadFull(far, make([]byte, 1))
			}
		}()
		for range 10 {
			time.Sleep(50 * time.Second)
			if _, err := conn.Write([]byte("x")); err != nil {
				t.Fatalf("while it sends: %v", err)
			}
		}
		for range 10 {
			time.Sleep(50 * time.Second)
			if _, err := far.Write([]byte("x")); err != nil {
				t.Fatal(err)
			}
			if err := <-read; err != nil {
				t.Fatalf("while it receives: %v", err)
			}
		}
		still := time.Now()
		if err := <-read; !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(still) != time.Minute {
			t.Errorf("after %v: %v", time.Since(still), err)
		}
	})
}
