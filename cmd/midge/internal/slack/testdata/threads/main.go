// Command threads prints the timer slacks that its threads have after slack.Widen. An argument is the
// slack that they have before, in nanoseconds.
package main

import (
	"fmt"
	"log"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/midge-nats/midge/cmd/midge/internal/slack"
	"github.com/midge-nats/midge/internal/base/group"
)

func main() {
	before, err := strconv.Atoi(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(before), 0); errno != 0 {
		log.Fatal(errno)
	}
	slack.Widen()
	found, slacks := make(chan int), make(map[int]bool)
	var threads group.Group
	for range 20 { // the threads that there are, and new ones
		threads.Go("thread", func() {
			runtime.LockOSThread()
			n, _ := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0) // an error shows as -1
			found <- n
			select {}
		})
		slacks[<-found] = true
	}
	fmt.Print(slices.Sorted(maps.Keys(slacks)))
}
