package auth

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"slices"
	"strings"
	"unicode/utf8"
)

// attributeTypes maps the attribute names that appear in distinguished names to their object identifiers. It covers
// the names used by RFC 4514, OpenSSL, Java and Windows.
var attributeTypes = map[string]string{
	"CN": "2.5.4.3", "COMMONNAME": "2.5.4.3",
	"SN": "2.5.4.4", "SURNAME": "2.5.4.4",
	"SERIALNUMBER": "2.5.4.5",
	"C":            "2.5.4.6", "COUNTRYNAME": "2.5.4.6",
	"L": "2.5.4.7", "LOCALITYNAME": "2.5.4.7",
	"ST": "2.5.4.8", "S": "2.5.4.8", "STATEORPROVINCENAME": "2.5.4.8",
	"STREET": "2.5.4.9", "STREETADDRESS": "2.5.4.9",
	"O": "2.5.4.10", "ORGANIZATIONNAME": "2.5.4.10",
	"OU": "2.5.4.11", "ORGANIZATIONALUNITNAME": "2.5.4.11",
	"TITLE": "2.5.4.12", "T": "2.5.4.12",
	"DESCRIPTION": "2.5.4.13", "BUSINESSCATEGORY": "2.5.4.15", "POSTALCODE": "2.5.4.17",
	"NAME": "2.5.4.41",
	"GN":   "2.5.4.42", "G": "2.5.4.42", "GIVENNAME": "2.5.4.42",
	"INITIALS": "2.5.4.43", "GENERATIONQUALIFIER": "2.5.4.44",
	"DNQUALIFIER": "2.5.4.46", "DNQ": "2.5.4.46",
	"PSEUDONYM": "2.5.4.65", "ORGANIZATIONIDENTIFIER": "2.5.4.97",
	"UID": "0.9.2342.19200300.100.1.1", "USERID": "0.9.2342.19200300.100.1.1",
	"DC": "0.9.2342.19200300.100.1.25", "DOMAINCOMPONENT": "0.9.2342.19200300.100.1.25",
	"EMAILADDRESS": "1.2.840.113549.1.9.1", "E": "1.2.840.113549.1.9.1", "EMAIL": "1.2.840.113549.1.9.1",
	"UNSTRUCTUREDNAME": "1.2.840.113549.1.9.2",
}

// subjectAttribute is one attribute of a certificate's subject. It keeps the raw value, because the standard
// library's type loses values that it cannot decode as text.
type subjectAttribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// subjectAttributeSET is a set of attributes. The suffix SET in the name makes encoding/asn1 decode it as an ASN.1
// set.
type subjectAttributeSET []subjectAttribute

// subjectAttributes returns the attributes of a certificate's subject as strings of the form "OID=value", in the order
// of RFC 4514, which is the reverse of the encoded one.
func subjectAttributes(cert *x509.Certificate) []string {
	var sets []subjectAttributeSET
	if rest, err := asn1.Unmarshal(cert.RawSubject, &sets); err != nil || len(rest) > 0 {
		return nil
	}
	var parts []string
	for _, set := range sets {
		for _, a := range set {
			parts = append(parts, a.Type.String()+"="+attributeText(a.Value.FullBytes))
		}
	}
	slices.Reverse(parts)
	return parts
}

// attributeText decodes an ASN.1 attribute value to a string. A value that is not a string is returned in the
// hexadecimal notation of RFC 4514.
func attributeText(encoded []byte) string {
	var value any
	if rest, err := asn1.Unmarshal(encoded, &value); err == nil && len(rest) == 0 {
		if text, ok := value.(string); ok {
			return text
		}
	}
	return "#" + hex.EncodeToString(encoded)
}

// parseDN parses a configured distinguished name and returns its attributes in the same form as [subjectAttributes], or
// nil if name is not a distinguished name. Attributes are separated by commas, semicolons or plus signs.
// Alternatively each attribute begins with a slash, as in older versions of OpenSSL.
func parseDN(name string) []string {
	separators := ",;+"
	if strings.HasPrefix(name, "/") {
		name, separators = name[1:], "/"
	}
	var parts []string
	for _, part := range splitDN(name, separators) {
		attribute, value, ok := strings.Cut(part, "=")
		if !ok {
			return nil
		}
		attribute = strings.TrimPrefix(strings.ToUpper(strings.TrimSpace(attribute)), "OID.")
		if id, known := attributeTypes[attribute]; known {
			attribute = id
		}
		parts = append(parts, attribute+"="+unescapeValue(trimValue(value)))
	}
	return parts
}

// splitDN splits a distinguished name at separators that are neither escaped nor
// quoted.
func splitDN(name, separators string) []string {
	var parts []string
	start, quoted := 0, false
	for i := 0; i < len(name); i++ {
		switch c := name[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case !quoted && strings.IndexByte(separators, c) >= 0:
			parts = append(parts, name[start:i])
			start = i + 1
		}
	}
	return append(parts, name[start:])
}

// trimValue removes the spaces around an attribute value, but keeps a trailing space that is escaped with a
// backslash.
func trimValue(value string) string {
	value = strings.TrimLeft(value, " ")
	trimmed := strings.TrimRight(value, " ")
	if strings.HasSuffix(trimmed, "\\") && !strings.HasSuffix(trimmed, "\\\\") && len(trimmed) < len(value) {
		return trimmed + " "
	}
	return trimmed
}

// unescapeValue decodes an attribute value. It handles enclosing quotes, escaped characters, bytes written as
// two hexadecimal digits, and the # that begins an encoded value.
func unescapeValue(value string) string {
	if encoded, ok := strings.CutPrefix(value, "#"); ok {
		if b, err := hex.DecodeString(encoded); err == nil {
			return attributeText(b)
		}
	}
	if len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
		value = value[1 : len(value)-1]
	}
	if !strings.Contains(value, "\\") {
		return value
	}
	var text []byte
	for i := 0; i < len(value); i++ {
		if value[i] != '\\' || i+1 == len(value) {
			text = append(text, value[i])
			continue
		}
		if b, err := hex.DecodeString(value[i+1 : min(i+3, len(value))]); err == nil {
			text = append(text, b...)
			i += 2
			continue
		}
		i++
		text = append(text, value[i])
	}
	if !utf8.Valid(text) {
		return value
	}
	return string(text)
}
