package gateway

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// socketPair returns the two ends of a TCP connection.
func socketPair(t *testing.T) (near, far *net.TCPConn) {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	near, err = net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { near.Close() })
	far, err = listener.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { far.Close() })
	return near, far
}

// moreThanASocketHolds is a size that the kernel accepts only in several writes.
const moreThanASocketHolds = 32 << 20

func TestRelayReceivesEverythingThatIsWritten(t *testing.T) {
	near, far := socketPair(t)
	sent := make([]byte, moreThanASocketHolds)
	rand.Read(sent)
	go func() {
		defer near.Close()
		if n, err := write(near, sent); n != len(sent) || err != nil {
			t.Errorf("wrote %d of %d bytes: %v", n, len(sent), err)
		}
	}()
	var received bytes.Buffer
	if err := relay(&received, far); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(received.Bytes(), sent) {
		t.Errorf("the %d bytes received differ from the %d sent", received.Len(), len(sent))
	}
}

func TestWriteReportsWhatItSentBeforeItsDeadline(t *testing.T) {
	near, far := socketPair(t)
	if err := near.SetWriteDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	written, err := write(near, make([]byte, moreThanASocketHolds))
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("writing to a peer that does not read returned %v", err)
	}
	near.Close()
	if received, err := io.Copy(io.Discard, far); received != int64(written) || err != nil {
		t.Errorf("received %d of %d bytes: %v", received, written, err)
	}
}

func TestWriteFailsIfThePeerIsGone(t *testing.T) {
	near, far := socketPair(t)
	far.Close()
	if _, err := write(near, make([]byte, moreThanASocketHolds)); err == nil {
		t.Error("the write succeeded")
	}
}
