package server_test

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Mosquitto's command line clients exchange live, stored and retained messages in every version.
func TestMosquittoClients(t *testing.T) {
	t.Parallel()
	pub, sub := harness.RequireTool(t, "mosquitto_pub"), harness.RequireTool(t, "mosquitto_sub")
	for _, version := range []string{"31", "311", "5"} {
		t.Run(version, func(t *testing.T) {
			srv := startMQTT(t, "authorization { user: u, password: pw }", "")
			host, port, _ := strings.Cut(harness.MQTTAddr(t, srv), ":")
			run := func(program, args string) string {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				cmd := exec.CommandContext(ctx, program, strings.Fields(fmt.Sprint("-u u -P pw -h ", host, " -p ", port, " -V ", version, " ", args))...)
				cmd.Env = []string{"XDG_CONFIG_HOME=" + t.TempDir()} // leaves out the user's default options
				out, err := cmd.CombinedOutput()
				if err != nil {
					return fmt.Sprintf("%s: %v: %s", cmd, err, out)
				}
				return string(out)
			}
			const format = " -F %t,%p,%q,%r"
			for qos := range 3 {
				topic, output := fmt.Sprint("live", qos), make(chan string, 1)
				go func() { output <- run(sub, "-q 2 -C 1 -t "+topic+format) }()
				// mosquitto_sub does not say when it has subscribed, so the message is repeated.
				harness.WaitUntil(t, "mosquitto_sub exits", func() bool {
					check(t, "mosquitto_pub", run(pub, fmt.Sprint("-m x -q ", qos, " -t ", topic)), "")
					return len(output) > 0
				})
				check(t, "live", <-output, fmt.Sprintf("%s,x,%d,0\n", topic, qos))
			}
			check(t, "subscribing", run(sub, "-c -i device -q 2 -t a/# -E"), "")
			check(t, "publishing", run(pub, "-q 1 -t a/1 -m one")+run(pub, "-c -i sender -q 2 -r -t a/2 -m two"), "")
			check(t, "stored", run(sub, "-c -i device -t other -C 2"+format), "a/1,one,1,0\na/2,two,2,0\n")
			check(t, "retained", run(sub, "-q 1 -t a/# -C 1"+format), "a/2,two,1,1\n")
			if version == "5" {
				check(t, "publishing",
					run(pub, "-q 1 -r -t p -m x -D publish user-property k v -D publish content-type text/plain -D publish response-topic r/1"), "")
				check(t, "properties", run(sub, "-t p -C 1 -F %P,%C,%R"), "k:v,text/plain,r/1\n")
			}
		})
	}
}
