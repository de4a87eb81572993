package conf

import (
	"crypto/tls"
	"testing"
)

//
func TestMQTTTimeoutDefaults(t *testing.T) {
	o := &Options{TLSConfig: &tls.Config{}, MQTT: MQTTOpts{Port: 8883, TLSConfig: &tls.Config{}}}
	o.SetDefaults()
	o = o.Clone()
	o.SetDefaults()
	if o.MQTTConnectTimeout() != 30 || o.MQTT.TLSTimeout != 30 || o.AuthTimeout != 3 {
		t.Errorf("CONNECT %v, TLS %v, NATS clients %v", o.MQTTConnectTimeout(), o.MQTT.TLSTimeout, o.AuthTimeout)
	}
	for text, want := range map[string]float64{
		"authorization { token: x }\nmqtt { port: 1883 }":                                 30,
		"authorization { timeout: 2 }\nmqtt { port: 1883 }":                               2,
		"authorization { timeout: 2 }\nmqtt { port: 1883, authorization { timeout: 7 } }": 7,
	} {
		if got := options(t, text).MQTTConnectTimeout(); got != want {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}
