package livepage

import (
	"encoding/json"
	"testing"
)

//
func TestMQTTClientView(t *testing.T) {
	for text, want := range map[string]string{`{"mqtt_client":"lamp","mqtt_version":4}`: "MQTT 3.1.1", `{"mqtt_client":"lamp"}`: "MQTT"} {
		var c conn
		if err := json.Unmarshal([]byte(text), &c); err != nil {
			t.Fatal(err)
		}
		if v := c.view(new(server)); v.Name != "lamp" || v.Library != want {
			t.Errorf("%s is shown as %+v", text, v)
		}
	}
}
