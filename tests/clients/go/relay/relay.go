// Makes the requests of relay_session.py with net/http.
package main

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"strings"

	"lockstep/tests/clients/go/secure"
)

// Post returns the HTTP status, or an error.
func post(client *http.Client, id, url, token, body string) any {
	request, err := http.NewRequest(http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	if token != "" {
		request.Header.Set("Authorization", token)
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	fmt.Println(id, "version", response.ProtoMajor)
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		fmt.Println(id, "line", lines.Text())
	}
	if lines.Err() != nil {
		return lines.Err()
	}
	return response.StatusCode
}

func main() {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = secure.Config()
	client := &http.Client{Transport: transport}
	fmt.Println("ready")
	for requests := bufio.NewScanner(os.Stdin); requests.Scan(); {
		words := strings.SplitN(requests.Text(), " ", 4)
		go func() { fmt.Println(words[0], "end", post(client, words[0], words[1], words[2], words[3])) }()
	}
}
