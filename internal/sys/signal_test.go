package sys

import "testing"

// fired reports whether a receive from c succeeds without blocking.
func fired(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestSignalCoalescesNotifications(t *testing.T) {
	s := NewSignal()
	for range 2 {
		if fired(s) {
			t.Fatal("a wakeup without a new notification")
		}
		s.Notify()
		s.Notify()
		if !fired(s) {
			t.Fatal("the notifications were lost")
		}
	}
}

func TestNotifierWakesAllEarlierWaiters(t *testing.T) {
	var n Notifier
	n.Notify() // without a waiter
	for range 2 {
		a, b := n.Receive(), n.Receive()
		if fired(a) || fired(b) {
			t.Fatal("an earlier notification woke a new waiter")
		}
		n.Notify()
		if !fired(a) || !fired(b) {
			t.Fatal("a waiter was not woken")
		}
	}
}
