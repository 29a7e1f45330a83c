# docker build -t kafkasim .
# docker run --rm kafkasim run quickstart
# docker run --rm -p 9092-9094:9092-9094 kafkasim serve --bind 0.0.0.0 --advertise localhost

FROM rust:1.100.1-trixie AS build
WORKDIR /src
COPY . .
RUN cargo install --locked --path sim/cli --root /opt/kafkasim

FROM debian:trixie-slim
COPY --from=build /opt/kafkasim/bin/kafkasim /usr/local/bin/kafkasim
RUN useradd --create-home --uid 1000 kafkasim
USER 1000
# Reports go to kafkasim-out in this directory. Mount a volume here to keep them.
WORKDIR /home/kafkasim
EXPOSE 9092-9094
ENTRYPOINT ["kafkasim"]
CMD ["--help"]
