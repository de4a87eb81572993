// Command threads prints the distinct timer slack values of its threads after calling slack.IncreaseTimerSlack. Its
// argument is the slack to set before that call, in nanoseconds.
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
	slack.IncreaseTimerSlack()
	found, slacks := make(chan int), make(map[int]bool)
	var threads group.Group
	for range 20 { // enough to use up the existing threads and start new ones
		threads.Go("thread", func() {
			runtime.LockOSThread()
			n, _ := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0) // n is -1 on error
			found <- n
			select {}
		})
		slacks[<-found] = true
	}
	fmt.Print(slices.Sorted(maps.Keys(slacks)))
}
