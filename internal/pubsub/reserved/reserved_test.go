package reserved

import (
	"strings"
	"testing"
)

// Each entry is found, so none hides another, and its subjects begin with its private prefix.
func TestEntriesAreConsistent(t *testing.T) {
	for e := range All() {
		subject := strings.NewReplacer("*", "x", ">", "carried.y").Replace(e.Pattern)
		if got := Lookup([]byte(subject), !e.IsLogin); *got != e {
			t.Errorf("%s has the entry %+v, want %+v", subject, *got, e)
		}
		needsPrefix := e.Class >= State && !strings.HasPrefix(e.Pattern, "$JS.")
		if !strings.HasPrefix(e.Pattern, e.Private) || (needsPrefix && e.PrivatePrefix(false) == "") {
			t.Errorf("%s has the private prefix %q", e.Pattern, e.Private)
		}
		if carried, _ := Carried([]byte(subject)); (string(carried) == "carried.y") != e.Carries {
			t.Errorf("%s carries %q", subject, carried)
		}
	}
}

func TestLookup(t *testing.T) {
	for subject, want := range map[string]Class{
		"":                             Ordinary,
		"$MQTT":                        Ordinary,
		"$MQTT.msgs":                   Ordinary,
		"$MQTT.msgs.":                  State,
		"$SYS.SERVER.x.STATSZ":         Ordinary,
		"$JS.EVENT.API.INFO":           Request,
		"$JS.M.API.STREAM.INFO.S":      Sourcing,
		"$JS.API.CONSUMER.CREATE":      Request,
		"$JS.FC.API.CONSUMER.CREATE.x": FlowControl,

		"$JS.ACK.S.C.1.1.1.1.0":                   Request,
		"$JS.ACK.S.$MQTT_msgs.1.1.1.1.0":          Request,
		"$JS.ACK.hub.hash.S.$MQTT_msgs.1.1.1.1.0": Request,
		"$JS.ACK.$MQTT_mine.C.1.1.1.1.0":          Request,
		"$JS.ACK.$MQTT_msgs.C.1.1.1.1.0":          State,
		"$JS.ACK.API.hash.$MQTT_out.C.1.1.1.1.0":  State,
		"$JS.ACK._.hash.$MQTT_out.C.1.1.1.1.0.x":  State,
		"$JS.FC.S.C.x":                            FlowControl,
		"$JS.FC.$MQTT_rmsgs.C.x":                  StateFlowControl,
		"$JS.FC.hub.hash.$MQTT_msgs.C.x":          StateFlowControl,
	} {
		s := []byte(subject)
		if got := Lookup(s, false).Class; got != want {
			t.Errorf("%q has the class %d, want %d", subject, got, want)
		}
		if allocs := testing.AllocsPerRun(1, func() { Lookup(s, false) }); allocs != 0 {
			t.Errorf("%q: %v allocations", subject, allocs)
		}
	}
}
