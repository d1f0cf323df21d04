/* Prints the seconds that getaddrinfo takes for a name, and the addresses. */
#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
#include <time.h>

int main(int count, char **arguments) {
    struct addrinfo *results, hints = {.ai_socktype = SOCK_STREAM};
    struct timespec start, end;
    clock_gettime(CLOCK_MONOTONIC, &start);
    int error = getaddrinfo(arguments[1], NULL, &hints, &results);
    clock_gettime(CLOCK_MONOTONIC, &end);
    printf("seconds %f\n", end.tv_sec - start.tv_sec + (end.tv_nsec - start.tv_nsec) / 1e9);
    for (; !error && results; results = results->ai_next)
        printf("Address: %s\n", inet_ntoa(((struct sockaddr_in *)results->ai_addr)->sin_addr));
    return error != 0;
}
