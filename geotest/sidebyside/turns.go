package sidebyside

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"
)

const (
	// All is how many parallel tests a package has at most: Deploy says then whose turn it is.
	All = 1000
	// few brokers of a package run at once however busy the machine is, and most if it is not.
	few, most = 8, 56
	// look is for how long the processors are watched before more begin: it takes that
	// long until those before show. perLook is how many brokers begin then, or one deployment.
	look, perLook = 150 * time.Millisecond, 4
	// spare is the part of the processors' time that has to be left over meanwhile.
	spare = 0.1
	// usualPriority is what Linux says of a process that is not run by nice.
	usualPriority = 20
)

// turns are those of the tests of a package.
var turns = struct {
	sync.Mutex
	next    *sync.Cond
	long    map[string]bool // by name: a test that is kept keeps all that any test has started
	waiting []int           // their ranks
	looking bool            // one of them waits for the machine
	free    int             // brokers that may begin without another look
	running int             // brokers
}{long: map[string]bool{}}

func init() { turns.next = sync.NewCond(&turns.Mutex) }

// Long is t.Parallel for a test that waits for ten seconds or more. It begins before the others, which would else
// be over while it still waits.
func Long(t *testing.T) {
	turns.Lock()
	turns.long[t.Name()] = true
	turns.Unlock()
	t.Parallel()
}

// Deploy waits until the machine has time for a test's deployment of so many brokers, and counts them
// until the test ends. Many run at once where they wait for timers, and few where others need the machine: there
// brokers would miss their deadlines. Long ones go first, and then those of most brokers.
func Deploy(t testing.TB, brokers int) {
	t.Helper()
	RealNodes(t)
	turns.Lock()
	defer turns.Unlock()
	rank := brokers
	if turns.long[t.Name()] {
		rank += most
	}
	turns.waiting = append(turns.waiting, rank)
	for turns.looking || rank < slices.Max(turns.waiting) {
		turns.next.Wait()
	}
	turns.looking = true
	for turns.running > 0 && turns.running+brokers > few && brokers > turns.free {
		turns.Unlock()
		full := busy()
		turns.Lock()
		if !full && turns.running < most {
			turns.free = max(brokers, perLook)
		}
	}
	turns.free = max(turns.free-brokers, 0)
	turns.looking = false
	i := slices.Index(turns.waiting, rank)
	turns.waiting = slices.Delete(turns.waiting, i, i+1)
	turns.running += brokers
	turns.next.Broadcast()
	t.Cleanup(func() {
		turns.Lock()
		defer turns.Unlock()
		turns.running -= brokers
	})
}

// busy watches the processors for a while. Where they can't be watched they are never busy.
func busy() bool {
	idle, all, err := processors()
	<-time.After(look)
	idleNow, allNow, errNow := processors()
	return err == nil && errNow == nil && float64(idleNow-idle) < spare*float64(allNow-all)
}

// processors returns for how long they were idle since the machine's start, of how long. What is run by nice
// makes way for tests that are not, and counts as idle for them.
func processors() (idle, all uint64, err error) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, 0, err
	}
	var user, nice, system, rest, disk, interrupts, soft, stolen uint64
	_, err = fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &rest, &disk, &interrupts, &soft, &stolen)
	idle = rest + disk
	all = idle + user + nice + system + interrupts + soft + stolen
	if priority, _ := syscall.Getpriority(syscall.PRIO_PROCESS, 0); priority >= usualPriority { // 0 after an error
		idle += nice
	}
	return idle, all, err
}
