package conf

import (
	"os"
	"path/filepath"
	"testing"
)

// If the server cannot read a file itself, it reads the copy that systemd has put in $CREDENTIALS_DIRECTORY.
func TestSystemdCredentials(t *testing.T) {
	dir, credentials := t.TempDir(), t.TempDir()
	for name, text := range map[string]string{
		filepath.Join(dir, "x.conf"):                       "include \"keys/users.conf\"\ninclude \"limits.conf\"\ninclude \"keys/a/b/limits.conf\"\n",
		filepath.Join(dir, "limits.conf"):                  "max_payload: 100",
		filepath.Join(credentials, "limits.conf"):          "max_payload: 200",
		filepath.Join(credentials, "keys_users.conf"):      "authorization { token: secret }",
		filepath.Join(credentials, "keys_a_b_limits.conf"): "max_connections: 7",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, err := Load(filepath.Join(dir, "x.conf")); err == nil {
		t.Error("a file that nobody can read was included")
	}
	t.Setenv("CREDENTIALS_DIRECTORY", credentials)
	o, _, err := Load(filepath.Join(dir, "x.conf"))
	if err != nil {
		t.Fatal(err)
	}
	if o.Authorization != "secret" || o.MaxPayload != 100 {
		t.Errorf("token %q and a limit of %d, want that of the credential and 100 of the file itself", o.Authorization, o.MaxPayload)
	}
	if o.MaxConn != 7 {
		t.Errorf("max_connections is %d, want 7 from the credential in a subdirectory", o.MaxConn)
	}
	if _, _, err := Load(filepath.Join(dir, "none.conf")); err == nil {
		t.Error("no error for a file that is nowhere")
	}
}
